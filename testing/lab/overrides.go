package lab

// siteOverrides are the settings that a test has changed for one site during a run.
type siteOverrides struct {
	noArbiterFlag         bool
	etcd                  Binaries
	etcdFlags, agentFlags []string
	agentEnv              []string
	mode                  Mode   // empty: the cluster's
	takeover              string // empty: the agent's default
}

// UseEtcd replaces the site's binaries from its next start on.
func (s *Site) UseEtcd(b Binaries) { s.overrides.etcd = b }

// EtcdFlags replaces the flags that this site's etcd gets beyond Config.EtcdFlags,
// from its next start on (in mode Supervise: of its agent).
func (s *Site) EtcdFlags(flags ...string) { s.overrides.etcdFlags = flags }

// AgentFlags replaces the flags that this site's agent gets beyond
// Config.AgentFlags, from its next start on.
func (s *Site) AgentFlags(flags ...string) { s.overrides.agentFlags = flags }

// Takeover sets --takeover of this site's agent, from its next start on. Unlike AgentFlags it stays
// when a test replaces the other flags.
func (s *Site) Takeover(way string) { s.overrides.takeover = way }

// WithoutArbiterFlag omits --arbiter, so that a file in --config-dir takes effect.
func (s *Site) WithoutArbiterFlag() { s.overrides.noArbiterFlag = true }

// AgentEnv replaces what this site's agent has in its environment beyond
// Config.AgentEnv ("NAME=value"), from its next start on.
func (s *Site) AgentEnv(env ...string) { s.overrides.agentEnv = env }

// UseMode changes who runs this site's etcd, in a cluster of mode External or Supervise. Running
// processes are not affected.
func (s *Site) UseMode(m Mode) { s.overrides.mode = m }

// Mode says who runs this site's etcd.
func (s *Site) Mode() Mode {
	if s.overrides.mode != "" {
		return s.overrides.mode
	}
	return s.c.cfg.Mode
}
