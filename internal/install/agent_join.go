package install

import (
	"context"
	"fmt"
	"net/url"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/redact"
	"twok/internal/ui"
)

// join takes the arbiter's URL, its CA and its token from a join token.
func (in *installation) join(ctx context.Context) error {
	for _, flag := range []string{
		"arbiter-ca-file", "arbiter-token-file", "arbiter-user", "arbiter-password-file",
	} {
		if in.isGiven(flag) && in.get(flag) != "" {
			return ui.UsageError("a join token has the arbiter's CA and its token: leave out --%s", flag)
		}
		in.Settings.Set(setting.Variable(flag), "")
	}
	text, err := in.options.JoinToken(ctx)
	if err != nil {
		return err
	}
	token, err := parseJoinToken(text)
	if err != nil {
		return err
	}
	// A stored URL has the pair's own name, or another way to the same server.
	in.setDefault("arbiter", token.url)
	record, err := url.Parse(in.get("arbiter"))
	if err != nil || record.Scheme != "https" {
		return ui.Hint(ui.UsageError("the join token is not for the arbiter %s",
			redact.URLs(in.get("arbiter"))), "give --arbiter "+ui.Printable(token.url))
	}
	ca, err := token.fetchCA(ctx, record)
	if err != nil {
		hint := "this machine must reach that port, and the token must be the newest one of that " +
			"arbiter; --arbiter gives another address"
		if !sameStore(token.url, in.get("arbiter")) {
			hint = "the join token names " + ui.Printable(token.url) + "; give that as --arbiter, or " +
				"see docs/tasks/move-store.md for moving a pair to another store"
		}
		return ui.Hint(fmt.Errorf("nothing was installed: the arbiter at %s: %w", record.Host, err), hint)
	}
	in.addFile("arbiter-ca-file", systemd.File{Data: ca, Secrecy: systemd.Public})
	in.addFile("arbiter-token-file",
		systemd.File{Data: []byte(token.secret + "\n"), Secrecy: systemd.Secret})
	return nil
}

// addFile gives a setting a file beside the settings.
func (in *installation) addFile(flag string, f systemd.File) {
	f.Path = in.service.copyPath(setting.Variable(flag))
	in.Settings.Set(setting.Variable(flag), f.Path)
	in.Files = append(in.Files, f)
}
