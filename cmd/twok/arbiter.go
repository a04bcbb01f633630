package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"twok/arbiter"
	"twok/internal/pair/failover"
	"twok/internal/pair/readback"
	"twok/internal/pair/recordtext"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// Exit codes of `twok arbiter show`, and of every command that ends because of
// what the arbiter said.
const (
	exitAbsent        = 10
	exitEmpty         = 11 // no bytes, or white space only
	exitGarbage       = 12
	exitForeign       = 13
	exitFuture        = 14
	exitForbidden     = 20
	exitUnavailable   = 21
	exitMisconfigured = 22
	exitUnknown       = 23
	exitConflict      = 24
	exitUntrusted     = 25 // of probe: the store does not keep its promise
)

func arbiterCommand() *cli.Command {
	return &cli.Command{
		Name:  "arbiter",
		Usage: "run an arbiter, or manage the record that decides which member survives",
		Description: "The record is one value in a store with an atomic compare-and-swap, " +
			"named by a URL:\n" +
			"http[s]://HOST[:PORT]/NAME\n" +
			"s3://BUCKET/KEY[?region=…&endpoint=…&path-style=true]\n" +
			"azblob://CONTAINER/BLOB?storage_account=NAME[&endpoint=…]\n" +
			"gs://BUCKET/OBJECT[?endpoint=…]\n" +
			"etcd://HOST:PORT[,HOST:PORT…]/KEY[?tls=true]\n" +
			"configmap://NAMESPACE/NAME\n\n" + stores.Environment,
		Subcommands: []*cli.Command{
			arbiterServeCommand(),
			arbiterInitCommand(),
			arbiterClaimCommand(),
			arbiterForgetCommand(),
			arbiterShowCommand(),
			arbiterHistoryCommand(),
			arbiterBumpCommand(),
			arbiterProbeCommand(),
		},
	}
}

// arbiterRegister opens the register of a record. Nothing is sent.
func arbiterRegister(raw string) (arbiter.Register, error) {
	r, err := stores.OpenFlag(raw, nil)
	if err != nil {
		return nil, err
	}
	return arbiter.Current(r), nil
}

// storedRecord is a record with the bytes and the version that the store returned.
type storedRecord struct {
	arbiter.Record
	data    []byte
	version arbiter.Version
}

// readRecord reads and decodes the record. Its error has a hint and an exit code. If the value
// cannot be decoded, its bytes and version are returned with the error.
func readRecord(ctx context.Context, r arbiter.Register) (storedRecord, error) {
	data, v, err := r.Read(ctx)
	if err != nil {
		return storedRecord{}, arbiterError(err)
	}
	if !v.Exists() {
		err := fmt.Errorf("read %v: absent: the key holds no value", r)
		return storedRecord{}, ui.Hint(ui.WithCode(err, exitAbsent),
			"check the name at the end of the URL; the agents of a new pair create the record")
	}
	rec, err := arbiter.Decode(data)
	if err != nil {
		err = arbiterError(fmt.Errorf("read %v: %w", r, err))
	}
	return storedRecord{rec, data, v}, err
}

// refuseRetired is for a command that would change the record, which no agent would act on.
func refuseRetired(rec arbiter.Record) error {
	if !failover.IsRetired(rec) {
		return nil
	}
	return ui.Hint(ui.WithCode(errors.New(recordtext.Retired), exitMisconfigured),
		"run this command on the other member, or "+recordtext.RetiredRemedy)
}

// arbiterError gives an error of a register or of Decode its exit code and hint.
func arbiterError(err error) error {
	const findWriter = "twok does not overwrite this value; find out what wrote it, and check the URL"
	for _, c := range []struct {
		is   error
		code int
		hint string
	}{
		{arbiter.ErrEmpty, exitEmpty, findWriter},
		{arbiter.ErrWhitespace, exitEmpty, findWriter},
		{arbiter.ErrGarbage, exitGarbage, findWriter},
		{arbiter.ErrForeign, exitForeign, findWriter},
		{arbiter.ErrFuture, exitFuture, "upgrade this twok to the version that wrote the record"},
		{readback.ErrNotShown, exitUnknown, readback.Remedy},
	} {
		if errors.Is(err, c.is) {
			return ui.Hint(ui.WithCode(err, c.code), c.hint)
		}
	}
	switch arbiter.Class(err) {
	case nil:
		return nil
	case arbiter.ErrForbidden:
		return ui.Hint(ui.WithCode(err, exitForbidden),
			"check the credentials (see `twok arbiter --help`) and the store's access rules")
	case arbiter.ErrUnavailable:
		return ui.Hint(ui.WithCode(err, exitUnavailable),
			"check that the arbiter runs and is reachable from this machine; "+failover.JoinAnew)
	case arbiter.ErrMisconfigured:
		return ui.Hint(ui.WithCode(err, exitMisconfigured),
			"check the URL and the store's settings; see docs/arbiters for each store; "+
				failover.JoinAnew)
	case arbiter.ErrConflict:
		return ui.Hint(ui.WithCode(err, exitConflict),
			"another process updated the record; inspect it with `twok arbiter show` and try again")
	}
	return ui.Hint(ui.WithCode(err, exitUnknown),
		"read the record with `twok arbiter show` to see what happened")
}
