package install

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/pair/stores"
	"twok/internal/redact"
	"twok/internal/ui"
)

// prepareStore does what some kinds of store need after the given settings were stored.
func (in *installation) prepareStore() error {
	record := stores.Normalize(in.get("arbiter"))
	if err := stores.Misdirected(record, os.Getenv); err != nil {
		return ui.UsageError("--arbiter: %w", err) // with --skip-check a SAS would be stored in the URL
	}
	scheme := schemeOf(record)
	if slices.Contains(in.storeSchemes(), "s3") {
		in.reviewSessionToken()
	}
	return errors.Join(in.dropServerAccess(), in.storeCloudCredentials(scheme), in.guardSecrets(),
		in.dropStoreVariables(), in.restoreProxy(), in.acceptFormerArbiter())
}

// guardSecrets refuses to send an installed secret to another server. Only the user knows whether
// that is a new address, another store or a mistyped name.
func (in *installation) guardSecrets() error {
	former, err := in.service.Setting("arbiter")
	if err != nil || in.options.JoinToken != nil || !reachesAnother(former, in.get("arbiter")) {
		return err
	}
	for _, secret := range []struct{ flag, otherwise string }{
		{"arbiter-token-file", ", or with '' if it needs none; twok's own server also takes --join"},
		{"arbiter-password-file", ", or pass --arbiter-user '' --arbiter-password-file ''"},
		{"arbiter-credentials-file", ""},
	} {
		file := cmp.Or(in.get(secret.flag), in.foundArbiterFile(secret.flag))
		isNew := slices.Contains(in.given, setting.Variable(secret.flag)) ||
			slices.ContainsFunc(in.Files, func(f systemd.File) bool { return f.Path == file })
		if file != "" && !isNew { // the new URL has not been checked for a secret, so it is not shown
			return ui.Hint(ui.UsageError("nothing was installed: %s may be a secret of %s, "+
				"and --arbiter names another server", file, redact.URLs(former)),
				"pass --"+secret.flag+" with the new store's file, which may be this one"+secret.otherwise)
		}
	}
	return nil
}

// dropServerAccess is for a move to another kind of store, which would refuse the former token,
// fail on the former CA, or get the former password.
func (in *installation) dropServerAccess() error {
	former, err := in.service.Setting("arbiter")
	if former == "" || kindOf(former) == kindOf(in.get("arbiter")) {
		return err
	}
	advice := "; pass it to this command if the new store needs it"
	if in.options.JoinToken != nil { // it has all that the new store needs
		advice = ""
	}
	for _, name := range []string{"ca-file", "cert-file", "key-file", "token-file", "user",
		"password-file"} {
		flag := "arbiter-" + name
		variable, value := setting.Variable(flag), in.get(flag)
		// A file where the installer looks by itself may already be the new store's.
		isFound := slices.Contains(in.arbiterFileFlags(), flag) && value == in.service.copyPath(variable)
		switch {
		case value == "" || slices.Contains(in.given, variable):
		case isFound && in.options.JoinToken != nil: // the token's own replaces it
		case isFound && name == "ca-file":
			fmt.Fprintf(in.options.Log, "%s is used for the new store too; if that is wrong, "+
				"pass --%s with another file, or delete this one and pass ''\n", value, flag)
		default:
			fmt.Fprintf(in.options.Log, "--%s of the former store is dropped%s\n", flag, advice)
			in.Settings.Set(variable, "")
		}
	}
	return nil
}

// isStoreVariable says whether this kind of store takes a variable from the environment.
func isStoreVariable(scheme, name string) bool {
	return scheme == "s3" && strings.HasPrefix(name, "AWS_") ||
		scheme == "configmap" && name == "KUBECONFIG"
}

func schemeOf(record string) string {
	scheme, _, _ := strings.Cut(stores.Normalize(record), "://")
	return scheme
}

// kindOf is the kind of store, with or without TLS.
func kindOf(record string) string { return strings.Replace(schemeOf(record), "https", "http", 1) }

// storeSchemes are those of the record and of the backups.
func (in *installation) storeSchemes() []string {
	return []string{schemeOf(in.get("arbiter")), schemeOf(in.get("backup"))}
}

// dropStoreVariables is for a move away from S3 or a ConfigMap. The variables stay if the agent
// needs them for the backups, or to retire the record there.
func (in *installation) dropStoreVariables() error {
	former, err := in.service.Setting("arbiter")
	left := schemeOf(former)
	if err != nil || slices.Contains(in.storeSchemes(), left) ||
		left == schemeOf(in.get("former-arbiter")) {
		return err
	}
	for _, v := range in.Settings.Environ() {
		if name, _, _ := strings.Cut(v, "="); isStoreVariable(left, name) {
			in.Settings.Set(name, "")
		}
	}
	return nil
}

// dropUnusedCopies removes the copies that another store or token leaves without a setting,
// because they hold valid secrets, and --purge would not find them.
func (in *installation) dropUnusedCopies() error {
	installed, err := systemd.ReadSettings(in.service.SettingsFile)
	stays := func(flag string) bool { return in.service.value(installed, flag) == in.get(flag) }
	if err != nil || stays("arbiter") && stays("backup") && stays("arbiter-token-file") {
		return err
	}
	// The services share the directory, so another one may have been given the same file.
	files, err := filepath.Glob(filepath.Join(filepath.Dir(in.service.SettingsFile), "*.env"))
	if err != nil {
		return err
	}
	used := in.Settings.Environ()
	for _, file := range files {
		if file == in.service.SettingsFile {
			continue
		}
		other, err := systemd.ReadSettings(file)
		if err != nil { // no reason to refuse the move
			fmt.Fprintln(in.options.Log, "warning: the old store's credentials are not deleted:", err)
			return nil
		}
		used = append(used, other.Environ()...)
	}
	for _, path := range in.service.copies(installed) {
		if !namesFile(used, path) && !slices.Contains(in.Obsolete, path) {
			in.Obsolete = append(in.Obsolete, path)
		}
	}
	return nil
}

// storeCloudCredentials puts what Azure's or Google's usual variables have into the file of
// --arbiter-credentials-file. So the service has one source, and no secret in its environment.
func (in *installation) storeCloudCredentials(scheme string) error {
	const flag = "arbiter-credentials-file"
	isCloud := stores.CloudVariables(scheme) != nil
	given := in.isGiven(flag) && in.get(flag) != ""
	switch {
	case given && !isCloud:
		return ui.UsageError("--%s applies only to an --arbiter with azblob:// or gs://", flag)
	case given:
		return nil
	case !isCloud:
		in.Settings.Set(setting.Variable(flag), "") // it was a former store's
		return nil
	}
	former, err := in.service.Setting("arbiter")
	if err != nil || in.get(flag) != "" && sameStore(former, in.get("arbiter")) {
		return err // a shell may have those variables for other work
	}
	if former != "" && schemeOf(former) != scheme && in.get(flag) != "" {
		fmt.Fprintf(in.options.Log, "--%s of the former store is dropped\n", flag)
		in.Settings.Set(setting.Variable(flag), "")
	}
	return in.takeCloudVariables(scheme, "arbiter")
}

// takeCloudVariables is for the "arbiter" or the "backup".
func (in *installation) takeCloudVariables(scheme, store string) error {
	variable, text, err := stores.CloudCredentials(scheme, os.Getenv)
	if err != nil {
		return ui.WithCode(err, ui.ExitUsage)
	}
	if variable != "" {
		fmt.Fprintln(in.options.Log, "the "+store+"'s credentials are taken from", variable)
		in.addFile(store+"-credentials-file", systemd.File{Data: []byte(text), Secrecy: systemd.Secret})
	}
	return nil
}

// reviewSessionToken warns of temporary keys for S3. It drops the stored ones when others are
// given, because the old token would be sent with the new keys, or win over a file or a role.
func (in *installation) reviewSessionToken() {
	const token = "AWS_SESSION_TOKEN"
	replaced := slices.ContainsFunc([]string{"AWS_ACCESS_KEY_ID", "AWS_SHARED_CREDENTIALS_FILE",
		"AWS_WEB_IDENTITY_TOKEN_FILE"}, func(name string) bool { return os.Getenv(name) != "" })
	value, given := os.LookupEnv(token)
	if in.Settings.Get(token) != "" && (replaced || given && value == "") {
		for _, name := range []string{token, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
			in.Settings.Set(name, "")
		}
	}
	if value != "" || in.Settings.Get(token) != "" {
		effect := "backups fail"
		if schemeOf(in.get("arbiter")) == "s3" {
			effect = "no member can take over"
		}
		fmt.Fprintf(in.options.Log, "warning: nothing renews the stored %s, and %s once it has expired; "+
			"run this command again with permanent keys\n", token, effect)
	}
}

// restoreProxy lets --join fetch the CA through the installed proxy, if this run has none.
func (in *installation) restoreProxy() (err error) {
	use, _ := setting.ParseBool(in.get("arbiter-use-proxy")) // the check names a wrong value
	if in.options.JoinToken == nil || !use {
		return nil
	}
	installed := map[string]string{}
	for _, v := range in.Settings.Environ() {
		if name, value, _ := strings.Cut(v, "="); credentialGroup(name) == "proxy" {
			installed[name] = value
		}
	}
	for name, value := range credentialsFrom(installed, os.Environ()) {
		err = errors.Join(err, os.Setenv(name, value))
	}
	return err
}
