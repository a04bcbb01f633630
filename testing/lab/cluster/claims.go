package cluster

import (
	"twok/internal/pair/failover"
	"twok/testing/chaos/history"
	"twok/testing/chaos/trace"
	"twok/testing/lab"
)

// claimsIn returns the claims in the agents' traces. A claim is won if its agent goes on to append.
// It is also won if the store answered with a success, unless the agent's next read disproves that.
func claimsIn(ls []trace.Line) (claims []history.Claim) {
	type unsettled struct {
		index int // in claims
		nonce string
	}
	open := map[int]unsettled{} // by site
	for i := range ls {
		l := &ls[i]
		c, isOpen := open[l.Site]
		switch {
		case !isOpen:
		case l.Start != nil:
			delete(open, l.Site)
		case l.From == "claiming" && l.To == "appending":
			claims[c.index].Won = true
			delete(open, l.Site)
		case l.In.Kind == failover.Swapped && l.In.Outcome == failover.Done:
			claims[c.index].Won = true
		case l.In.Kind == failover.RecordRead && l.In.Status == failover.Readable:
			read := l.In.Record
			if read.ClaimNonce != c.nonce && read.Generation <= claims[c.index].Generation {
				claims[c.index].Won = false
			} else if claims[c.index].Won {
				delete(open, l.Site)
			}
		}
		for _, a := range l.Out {
			if a.Kind != failover.Swap {
				continue
			}
			delete(open, l.Site)
			if a.Claim && a.Record.Generation > 1 {
				open[l.Site] = unsettled{len(claims), a.Record.ClaimNonce}
				claims = append(claims,
					history.Claim{Site: lab.Sites[l.Site], Generation: a.Record.Generation, At: l.T})
			}
		}
	}
	return claims
}
