package agent

import "twok/arbiter"

// Other is another member, as the status names it, so that twok status can ask that member.
type Other struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	ClientURLs []string `json:"client_urls"`
}

func othersOf(site siteInfo) []Other {
	all := make([]Other, 0, len(site.Other))
	for _, m := range site.Other {
		all = append(all, Other{arbiter.FormatID(m.ID), m.Name, m.ClientURLs})
	}
	return all
}
