// Package setting binds the flags of a command to the fields of its configuration.
//
//	cfg := proxy.Defaults()
//	settings := setting.Set{
//		setting.Duration(&cfg.Interval, "interval", "`TIME` between two probes"),
//		setting.Text(&cfg.Listen, "listen", "`HOST:PORT` for clients").AtStart(),
//	}
//	command := &cli.Command{Flags: settings.Flags()}
//
// One declaration gives the flag, its variable, its file in --config-dir, its help and its line in
// the reference. The default is the value that the field has at the declaration. A reload can
// change a setting unless it is marked with [Setting.AtStart].
//
// Invariants:
//
//  1. A flag wins over its variable, and both win over a file.
//  2. A text is parsed in the same way wherever it comes from, and an error says where that was.
//  3. An error repeats no more than the beginning of a value.
package setting
