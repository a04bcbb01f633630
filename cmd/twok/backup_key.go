package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"twok/internal/daemon/setting"
	"twok/internal/pair/backup"
	"twok/internal/ui"
)

func backupKeyCommand() *cli.Command {
	o := &backupKeyOptions{}
	o.memberOptions = localMember()
	return newCommand(o, &cli.Command{
		Name:  "key",
		Usage: "show the key of the backups, or change it",
		Description: `   twok backup key > backup.key

Prints the keys that this member has. Keep them somewhere else than on the two members and in the
store, because nobody can read a backup without its key. If the output goes to a file, the command
sets the file's mode to 0600.

The agents make the first key, and give it to each other. With --new or --set, later backups get
another key. Older keys are kept for the older backups. --new prints all of them. --set also gives
a member the saved key while etcd is down, as a forced claim may need.

Exit codes:
0   the keys were printed or changed
1   this member has no key, or any other error
2   usage error`,
	})
}

type backupKeyOptions struct {
	localOptions
	makeNew bool
	setFile string
}

func (o *backupKeyOptions) settings() setting.Set {
	return slices.Concat(setting.Set{
		setting.Bool(&o.makeNew, "new", "make a new key, and use it from now on").Typed(),
		setting.Text(&o.setFile, "set", "add the keys in `FILE`, and use the last one from now on").
			Typed(),
		o.dataDirSetting().Required(),
	}, memberSettings(&o.members), o.localSettings("print one JSON object {ids, text}"))
}

func (o *backupKeyOptions) run(c *cli.Context) error {
	if o.makeNew && o.setFile != "" {
		return ui.UsageError("--new and --set are mutually exclusive")
	}
	if o.makeNew || o.setFile != "" {
		return o.change(c)
	}
	return o.show(c)
}

func (o *backupKeyOptions) show(c *cli.Context) error {
	keys, err := backup.StoredKeys(o.dataDir)
	if err != nil {
		return err
	}
	if len(keys) == 0 {
		return ui.Hint(errors.New("this member has no backup key yet"), "an agent with --backup has "+
			"one within seconds, once the pair has a record: see `twok status`")
	}
	if err := makePrivate(c.App.Writer); err != nil {
		return err
	}
	return o.print(c, keys, keys.Text())
}

func (o *backupKeyOptions) print(c *cli.Context, keys backup.Keys, text string) error {
	if !o.json {
		_, err := io.WriteString(c.App.Writer, text)
		return err
	}
	out := struct {
		IDs  []string `json:"ids"`
		Text string   `json:"text"`
	}{Text: text}
	for _, k := range keys {
		out.IDs = append(out.IDs, k.ID())
	}
	return ui.PrintJSON(c.App.Writer, out)
}

func (o *backupKeyOptions) change(c *cli.Context) error {
	key, err := backup.NewKey()
	keys := backup.Keys{key}
	if o.setFile != "" {
		keys, err = backup.ReadKeys(o.setFile)
	}
	if err != nil {
		return ui.WithCode(err, ui.ExitUsage)
	}
	if _, err := backup.StoreKeys(o.dataDir, keys...); err != nil {
		return err
	}
	if o.makeNew { // even if etcd is down, because the shell may have emptied the saved file
		if err := o.show(c); err != nil {
			return err
		}
	}
	key = keys[len(keys)-1]
	if err := o.name(c.Context, key); err != nil {
		err = fmt.Errorf("this member has key %s now, and can read backups with it, but the pair "+
			"goes on writing with its former key: %w", key.ID(), err)
		return ui.Hint(err, "a forced claim needs no more; otherwise repeat this when etcd has a leader")
	}
	fmt.Fprintln(c.App.ErrWriter, "later backups use key", key.ID())
	if o.makeNew {
		return nil
	}
	return o.print(c, keys, "")
}

// name makes a key that of the pair.
func (o *backupKeyOptions) name(ctx context.Context, key backup.Key) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	dialer, urls, err := o.members.Resolve(ctx)
	if err != nil {
		return err
	}
	client, err := dialer.Client(urls...)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Put(ctx, backup.KeyIDKey, key.ID())
	return err
}

// makePrivate keeps an output with secrets from other people. The shell has created the file.
func makePrivate(out io.Writer) error {
	file, isFile := out.(*os.File)
	if !isFile {
		return nil
	}
	info, err := file.Stat()
	if err == nil && info.Mode().IsRegular() {
		err = file.Chmod(0o600)
	}
	if err != nil {
		return ui.Hint(fmt.Errorf("make the output private: %w", err), "write it to a file of your own")
	}
	return nil
}
