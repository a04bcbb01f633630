package install

import (
	"errors"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// get is a setting as the service will get it.
func (in *installation) get(flag string) string { return in.service.value(in.Settings, flag) }

// isGiven says whether this run was given the setting, even as an empty text.
func (in *installation) isGiven(flag string) bool {
	s := in.options.Settings.Named(flag)
	return s != nil && s.IsSet()
}

// setDefault stores a value for a setting that has none.
func (in *installation) setDefault(flag, value string) {
	if in.get(flag) == "" {
		in.Settings.Set(in.service.Variable(flag), value)
	}
}

// storeGiven puts what was given, by flags or by variables, into the settings.
func (in *installation) storeGiven() (err error) {
	for _, flag := range slices.Sorted(maps.Keys(in.options.Values)) {
		err = errors.Join(err, in.setVariable(in.service.Variable(flag), in.options.Values[flag]))
	}
	for _, s := range in.options.Settings {
		if s.IsSet() {
			err = errors.Join(err, in.setVariable(in.service.Variable(s.Name), s.Text()))
		}
	}
	for _, flag := range slices.Sorted(maps.Keys(in.options.Defaults)) {
		in.setDefault(flag, in.options.Defaults[flag])
	}
	if err == nil && in.service.Name == "agent" {
		return in.prepareStore()
	}
	return err
}

// setVariable stores a given value. A path becomes absolute, because the service runs in another
// directory.
func (in *installation) setVariable(variable, value string) (err error) {
	if _, isFile := secrecy(variable); value != "" && (isFile || pathVariable.MatchString(variable)) {
		value, err = filepath.Abs(value)
	}
	in.Settings.Set(variable, value)
	in.given = append(in.given, variable)
	return err
}

// The variables whose values are paths, by how their names end.
var (
	secretVariable = regexp.MustCompile(`_(TOKENS?|PASSWORD|USERS|ACCESS|CREDENTIALS|URL)_FILE$`)
	keyVariable    = regexp.MustCompile(`_KEY(_FILE)?$|KUBECONFIG$|^AWS_CONFIG_FILE$`)
	publicVariable = regexp.MustCompile(`_(CERT|CA)(_FILE|_BUNDLE)?$`)
	pathVariable   = regexp.MustCompile(`_(DIR|TRACE)$`)
)

// secrecy says whether a variable names a file that the service reads, and who else may read it.
func secrecy(variable string) (systemd.Secrecy, bool) {
	switch {
	case strings.HasSuffix(variable, "_ACCESS_KEY"): // the secret itself
	case variable == "AWS_WEB_IDENTITY_TOKEN_FILE": // it is renewed where it is
		return systemd.Key, true
	case secretVariable.MatchString(variable):
		return systemd.Secret, true
	case keyVariable.MatchString(variable):
		return systemd.Key, true
	case publicVariable.MatchString(variable):
		return systemd.Public, true
	}
	return 0, false
}

// copyPath is where the copy of a variable's file goes: TWOK_ARBITER_TOKEN_FILE to arbiter-token.
func (svc Service) copyPath(variable string) string {
	name := strings.TrimSuffix(strings.TrimPrefix(variable, "TWOK_"), "_FILE")
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	if s, _ := secrecy(variable); s == systemd.Public {
		name += ".crt"
	}
	if svc.Name != "agent" && !strings.HasPrefix(name, svc.Name+"-") { // they share a directory
		name = svc.Name + "-" + name
	}
	return filepath.Join(filepath.Dir(svc.SettingsFile), name)
}

// copies are the files that an installation has copied, or has found under those names.
func (svc Service) copies(s *systemd.Settings) (paths []string) {
	for _, v := range s.Environ() {
		if name, value, _ := strings.Cut(v, "="); value == svc.copyPath(name) {
			paths = append(paths, value)
		}
	}
	return paths
}

// namesFile says whether one of these variables has the path as its value.
func namesFile(environ []string, path string) bool {
	return slices.ContainsFunc(environ, func(v string) bool { return strings.HasSuffix(v, "="+path) })
}

// provideFiles lets the service read the files that its settings name. Only a file that was given
// just now is copied, because root would copy whatever the writer of an older settings file named.
func (in *installation) provideFiles() error {
	const maxFiles = 100 // each one is looked up in all settings, and in the unit
	files := 0
	for _, v := range in.Settings.Environ() {
		name, path, _ := strings.Cut(v, "=")
		s, isFile := secrecy(name)
		if !isFile {
			continue
		}
		if files++; files > maxFiles {
			return ui.UsageError("%s refers to more than %d files", in.Settings.Path, maxFiles)
		}
		to := in.service.copyPath(name)
		if !slices.Contains(in.given, name) && path != to {
			to = ""
		}
		if err := in.ProvideFile(name, s, to); err != nil {
			return ui.UsageError("%s: %w", name, err)
		}
	}
	return nil
}
