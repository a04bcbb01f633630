package process

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"twok/internal/textfile"
)

// initialCheck is the setting by which etcd compares its data with the other members' before it
// serves: a feature gate or, up to 3.6, an experimental flag, on the command line or in the
// environment.
var initialCheck = regexp.MustCompile(`(?i)(initial[-_]?corrupt[-_]?check)(=true|=1|$)`)

// withoutInitialCheck turns that check off in arguments or an environment. An etcd that the agent
// stopped goes on without the other member, and would wait seven seconds for its answer. An etcd
// that rejoins would ask itself, by its former ID. twok compares the data before the promotion.
func withoutInitialCheck(list []string) []string {
	list = slices.Clone(list)
	for i := range list {
		list[i] = initialCheck.ReplaceAllString(list[i], "$1=false")
	}
	return list
}

// initialCheckInFile is the same setting in a --config-file, which is YAML or JSON.
var initialCheckInFile = regexp.MustCompile(
	`(?i)(initial[-_]?corrupt[-_]?check["']?\s*[:=]\s*)(true|yes|on|1)\b`)

// configCopy is the name of etcd's configuration without the check, in the data directory.
const configCopy = "twok-etcd-config.yaml"

// withoutInitialCheckInFile gives the command a copy of its --config-file with the check turned
// off, because etcd ignores flags and variables beside such a file. The user's file stays as it is.
func (s *supervisor) withoutInitialCheckInFile(cmd *exec.Cmd) error {
	flags, err := s.commandFlags()
	if err != nil || flags.ConfigFile == "" {
		return err
	}
	text, err := textfile.ReadBytes(flags.ConfigFile)
	if err != nil || !initialCheckInFile.Match(text) {
		return err
	}
	path, err := filepath.Abs(filepath.Join(s.cfg.DataDir, configCopy))
	if err != nil {
		return err
	}
	err = os.WriteFile(path, initialCheckInFile.ReplaceAll(text, []byte("${1}false")), 0o600)
	if err != nil {
		return err
	}
	for _, list := range [][]string{cmd.Args, cmd.Env} {
		for i, arg := range list {
			if name, ok := strings.CutSuffix(arg, flags.ConfigFile); ok && namesConfigFile(list, i, name) {
				list[i] = name + path
			}
		}
	}
	return nil
}

// namesConfigFile says whether what follows prefix in list[i] is the value of --config-file.
func namesConfigFile(list []string, i int, prefix string) bool {
	if prefix == "" && i > 0 {
		prefix = list[i-1] + "="
	}
	return prefix == "ETCD_CONFIG_FILE=" || strings.TrimLeft(prefix, "-") == "config-file="
}
