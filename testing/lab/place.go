package lab

// Place puts the sites into their own networks instead of on loopback. The test process must reach
// every host, even during a partition. The sites reach each other directly at these hosts, so
// partitions are up to the place, and Cluster.Network carries nothing.
type Place struct {
	// Hosts are the IP addresses of the sites, ArbiterSite among them.
	Hosts map[string]string
	// In runs start, which starts a process, in a site's network.
	In func(site string, start func() error) error
}

// Host is the address of a site; 127.0.0.1 where p is nil.
func (p *Place) Host(site string) string {
	if p == nil {
		return "127.0.0.1"
	}
	return p.Hosts[site]
}

func (p *Place) in(site string, start func() error) error {
	if p == nil {
		return start()
	}
	return p.In(site, start)
}
