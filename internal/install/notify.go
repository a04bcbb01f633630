package install

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"twok/internal/daemon/setting"
	"twok/internal/install/systemd"
	"twok/internal/notify"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// copyURLs checks the files with URLs that were given, and plans the service's own copies. The
// agent and the watcher cannot share one, because they may have different users.
func (in *installation) copyURLs() error {
	for _, flag := range []string{notify.URLFlag, notify.HeartbeatFlag} {
		variable := in.service.Variable(flag)
		from := in.Settings.Get(variable)
		if !slices.Contains(in.given, variable) || from == "" {
			continue
		}
		data, err := textfile.ReadBytes(from)
		if err == nil {
			err = notify.CheckContent(data)
		}
		if err != nil {
			return ui.UsageError("--%s: %w", flag, err)
		}
		to := in.service.copyPath(variable)
		in.Settings.Set(variable, to)
		in.Files = append(in.Files,
			systemd.File{Path: to, Data: data, Secrecy: systemd.Secret, From: from})
	}
	return nil
}

// inheritURL takes the URL of Options.NotifyLike as if it was given, with its proxy.
func (in *installation) inheritURL() error {
	from := in.options.NotifyLike
	if from == nil || in.isGiven(notify.URLFlag) || in.get(notify.URLFlag) != "" {
		return nil
	}
	s, err := systemd.ReadSettings(from.SettingsFile)
	if err != nil {
		return settingsError(err)
	}
	for _, name := range notifyProxyVariables {
		in.Settings.Set(name, cmp.Or(in.Settings.Get(name), s.Get(name)))
	}
	return in.setVariable(in.service.Variable(notify.URLFlag), from.value(s, notify.URLFlag))
}

// dropURLs removes the copy of a URL whose setting is removed, which --purge would not find.
func (in *installation) dropURLs() {
	for _, flag := range []string{notify.URLFlag, notify.HeartbeatFlag} {
		if in.isGiven(flag) && in.get(flag) == "" {
			in.Obsolete = append(in.Obsolete, in.service.copyPath(in.service.Variable(flag)))
		}
	}
}

var notifyProxyVariables = []string{
	notify.ProxyPrefix + "HTTPS_PROXY", notify.ProxyPrefix + "NO_PROXY"}

// storeNotifyProxy keeps the proxy that this command was given for the notifications alone.
func (in *installation) storeNotifyProxy() {
	for _, name := range notifyProxyVariables {
		if value, isSet := os.LookupEnv(name); isSet {
			in.Settings.Set(name, value)
		}
	}
}

// defaultNotifyProxy is for the watcher, which has no general proxy to fall back on.
func (in *installation) defaultNotifyProxy() {
	if in.get(notify.URLFlag) == "" {
		return
	}
	for _, name := range notifyProxyVariables {
		general := strings.TrimPrefix(name, notify.ProxyPrefix)
		in.Settings.Set(name,
			cmp.Or(in.Settings.Get(name), os.Getenv(general), os.Getenv(strings.ToLower(general))))
	}
}

// NamedHook is a notification URL with its proxy. It has no file if its owner has no URL.
type NamedHook struct {
	notify.Hook
	Owner       string // such as "the agent"
	IsHeartbeat bool
}

// NotifyHooks returns the webhooks of the installed agent and watcher, as one if they are equal,
// and then the agent's heartbeat if it has one. settingsFile is as in Target.
func NotifyHooks(settingsFile string) ([]NamedHook, error) {
	vars, err := readInstalled(settingsFile)
	if err != nil {
		return nil, settingsError(err)
	}
	getenv := func(name string) string { return vars[name] }
	ofAgent := func(flag string) NamedHook {
		hook := notify.NewHook(vars[setting.Variable(flag)], getenv)
		return NamedHook{hook, "the agent", flag == notify.HeartbeatFlag}
	}
	hooks := []NamedHook{ofAgent(notify.URLFlag)}
	if heartbeat := ofAgent(notify.HeartbeatFlag); heartbeat.File != "" {
		hooks = append(hooks, heartbeat)
	}
	svc := KubeadmWatcher()
	if cmp.Or(settingsFile, DefaultSettingsFile) != AgentSettingsFile || !svc.IsInstalled() {
		return hooks, nil
	}
	s, err := systemd.ReadSettings(svc.SettingsFile)
	if err != nil {
		return nil, settingsError(err)
	}
	watcher := NamedHook{Hook: notify.NewHook(svc.value(s, notify.URLFlag), s.Get),
		Owner: "the watcher"}
	switch {
	case !Agent().IsInstalled() && !IsSupervising(): // a removed agent's settings stay
		return []NamedHook{watcher}, nil
	case hooks[0].Equal(watcher.Hook):
		hooks[0].Owner = "the agent and the watcher"
		return hooks, nil
	}
	return slices.Insert(hooks, 1, watcher), nil
}
