package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

// untouched checks for a while that both etcds stay the same processes, and that nobody claims.
func (p *pair) untouched(what string) {
	p.Helper()
	a, b := p.pids()
	before := p.record().Generation
	p.consistently(what, claimTime, func(ctx context.Context) error {
		if x, y := p.pids(); x != a || y != b {
			return fmt.Errorf("the etcds were %d and %d, are %d and %d", a, b, x, y)
		}
		if rec, err := p.Record(ctx); err != nil || rec.Generation != before {
			return fmt.Errorf("the record is of generation %d: %v", rec.Generation, err)
		}
		return nil
	})
}

// reports waits until a site's agent gives this reason, and shows an error of etcd with these words.
func (p *pair) reports(site, reason, words string) {
	p.Helper()
	p.reason(site, reason)
	lab.Eventually(p, site+" shows "+words, func(context.Context) error {
		resp, err := http.Get(p.Site(site).HealthURL)
		if err != nil {
			return err
		}
		var st agent.Status
		if err := errors.Join(json.NewDecoder(resp.Body).Decode(&st), resp.Body.Close()); err != nil {
			return err
		}
		if !strings.Contains(st.Etcd.Error, words) || resp.StatusCode != http.StatusServiceUnavailable {
			return fmt.Errorf("HTTP %d, %+v", resp.StatusCode, st.Etcd)
		}
		return nil
	})
}

// Somebody turns etcd's password authentication on. The agents say that they are locked out, and
// leave the healthy pair alone. They arm again when it is turned off.
func TestAuthTurnedOn(t *testing.T) {
	long(t)
	on(t, "3.7", func(t *testing.T, minor string) {
		p := start(t, minor)
		p.Writer.Stop()
		c, ctx := p.Client("a"), p.WaitContext()
		_, err := c.UserAdd(ctx, "root", "secret")
		p.Must(err)
		_, err = c.UserGrantRole(ctx, "root", "root")
		p.Must(err)
		_, err = c.AuthEnable(ctx)
		p.Must(err)
		for _, site := range lab.Sites {
			p.reports(site, "etcd-auth", "user name is empty")
		}
		p.untouched("the pair goes on")

		login, err := c.Authenticate(ctx, "root", "secret")
		p.Must(err)
		_, err = c.AuthDisable(metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.Token))
		p.Must(err)
		p.WaitForWhole()
		p.Log(p.Audit())
	})
}

// The client port of a healthy etcd gives its agent no answer, or refuses it. The agent says so and
// stops nothing.
func TestClientPortUnseen(t *testing.T) {
	long(t)
	on(t, "3.5", func(t *testing.T, minor string) {
		p := start(t, minor, external)
		mute, err := net.Listen("tcp", "127.0.0.1:0") // nobody accepts, as at an etcd that starts
		p.Must(err)
		defer mute.Close()
		closed, err := lab.Ports(1)
		p.Must(err)
		stalls, err := p.Network.Link("agent", "etcd", strings.TrimPrefix(p.Site("a").ClientURL, "http://"))
		p.Must(err)
		via := func(addr string) {
			p.Site("a").AgentFlags("--client-url", "http://"+addr)
			p.restart("a", "")
		}

		p.step("it stalls", func() {
			via(stalls.Addr())
			p.WaitForWhole()
			p.Network.Cut("etcd", "agent")
			p.reports("a", "etcd-unseen", "eadline")
			p.untouched("the pair goes on")
			p.Network.Heal("etcd", "agent")
			p.WaitForWhole()
		})
		for name, addr := range map[string]string{
			"it never answers": mute.Addr().String(), "it refuses": fmt.Sprint("127.0.0.1:", closed[0]),
		} {
			p.step(name, func() {
				via(addr)
				p.reports("a", "etcd-unseen", "rpc error")
				p.untouched("the pair goes on")
			})
		}
		p.Site("a").AgentFlags()
		p.restart("a", "")
		p.wholeAndAudited()
	})
}

// With a CORRUPT alarm nobody is armed, and nobody becomes the only copy: neither beside the etcd
// that reported the alarm, nor after a restart, when only the database knows of it.
func TestCorruptAlarm(t *testing.T) {
	long(t)
	on(t, "3.6", func(t *testing.T, minor string) {
		p := start(t, minor)
		p.Writer.Stop()
		accused := p.LeaderSite()
		alarm := func(action pb.AlarmRequest_AlarmAction) {
			req := &pb.AlarmRequest{Action: action, MemberID: p.ID(accused), Alarm: pb.AlarmType_CORRUPT}
			lab.Eventually(p, "the alarm", func(ctx context.Context) error {
				_, err := pb.NewMaintenanceClient(p.Client(accused).ActiveConnection()).Alarm(ctx, req)
				return err
			})
		}
		alarm(pb.AlarmRequest_ACTIVATE)
		for _, site := range lab.Sites {
			p.reports(site, "etcd-alarm", "CORRUPT")
		}
		p.CutLink()
		p.untouched("cut apart")
		p.Must(p.Site(accused).Kill())
		p.Must(p.Site(accused).Start())
		p.health(accused, "its etcd runs", func(h lab.Health) bool { return h.Reason == "etcd-alarm" })
		lab.Until(p, "its etcd runs", func() bool { return p.etcdPID(accused) != 0 })
		p.untouched("after a restart")
		p.HealLink()
		alarm(pb.AlarmRequest_DEACTIVATE)
		p.WaitForWhole()
		p.Log(p.Audit())
	})
}
