package agent

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"twok/internal/certfile"
	"twok/internal/clock"
	"twok/internal/daemon"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/notify"
	"twok/internal/pair/agentreport"
	"twok/internal/pair/failover"
	"twok/internal/pair/news"
)

// newsInterval is the time between two views of the pair.
const newsInterval = time.Second

// newsDesk is what the notifier shares with the loop and the checks, which never wait for it.
type newsDesk struct {
	role news.Role // as last logged; only the loop uses it
	// takeover stays until the notifier takes it, because a member may be alone only for a moment.
	takeover    atomic.Pointer[news.Takeover]
	credentials atomic.Pointer[[]certfile.Lifetime]
	writer      atomic.Pointer[news.Writer]
	delivery    atomic.Pointer[agentreport.Notifications]
	notified    atomic.Bool // see agentreport.Report
	wasPair     atomic.Bool // see news.View
}

// noteRole is called after each step.
func (a *Agent) noteRole(s *failover.State, st *Status) {
	if a.cfg().Mode == daemon.Off {
		return
	}
	a.news.wasPair.Store(news.WasPair(s))
	a.news.writer.Store(new(news.WriterOf(s)))
	if t := news.TakeoverOf(s); t.ID != "" {
		a.news.takeover.Store(new(t))
	}
	role := news.RoleOf(s, a.news.role)
	if role.Sentence == a.news.role.Sentence {
		return
	}
	a.news.role = role
	log := a.log.Info
	if role.IsWarning {
		log = a.log.Warn
	}
	log(role.Sentence, zap.String("member", st.Name), zap.Uint64("generation", st.Generation))
}

// runNotifier sends the notifications until ctx ends. It outlasts a reload, as its timers must.
func (a *Agent) runNotifier(ctx context.Context) {
	hook := func() notify.Hook { return notify.NewHook(a.cfg().NotifyURLFile, os.Getenv) }
	outbox := notify.NewOutbox(hook, a.log)
	keeper := keepTold(&toldFile{dataDir: a.cfg().DataDir}, a.warnAtTimes)
	defer keeper.close()
	var state news.State
	// Nothing is saved before the earlier state is read, however long a slow disk takes for that.
	isLoaded := false
	load := func(patience time.Duration) {
		if stored, ok := keeper.stored(patience); ok {
			isLoaded = true
			state.Told = state.After(stored.Told)
			for _, m := range stored.Pending {
				outbox.Add(m)
			}
		}
	}
	save := func() {
		if isLoaded {
			keeper.offer(toldState{state.Told, outbox.Pending()})
		}
	}
	a.news.delivery.Store(new(a.notifications(outbox)))
	load(toldTimeout)
	var sending sync.WaitGroup
	sending.Go(func() { outbox.Run(ctx) })
	counted := 0.0
	for clock.Sleep(ctx, newsInterval) {
		load(0)
		total := outbox.GivenUp()
		givenUp.WithLabelValues().Add(total - counted)
		counted = total
		state = a.stepNews(ctx, state, outbox)
		isSent := len(outbox.Pending()) == 0
		state.Told = state.Without(outbox.TakeDropped())
		notified, delivery := state.Unprotected && !state.Unheard && isSent, a.notifications(outbox)
		wasNotified, before := a.news.notified.Swap(notified), a.news.delivery.Swap(&delivery)
		if wasNotified != notified || before == nil || *before != delivery {
			a.requestReport()
		}
		save()
	}
	sending.Wait()
	state.Told = state.Without(outbox.TakeDropped())
	save()
}

// notifications is the part of the status that says whether people hear of this member.
func (a *Agent) notifications(outbox *notify.Outbox) agentreport.Notifications {
	n := agentreport.Notifications{Webhook: a.cfg().NotifyURLFile != "",
		Heartbeat: a.cfg().HeartbeatURLFile != ""}
	if d := outbox.Delivery(); n.Webhook {
		n.Undelivered, n.Error = d.Undelivered, d.Error
	}
	return n
}

func (a *Agent) stepNews(ctx context.Context, s news.State, outbox *notify.Outbox) news.State {
	takeover := a.news.takeover.Swap(nil)
	switch cfg := a.cfg(); {
	case cfg.NotifyURLFile == "":
		return news.State{}
	case cfg.Mode == daemon.Off:
		return news.State{Told: s.Told}
	}
	v := a.newsView(ctx)
	if takeover != nil {
		v.Takeover = *takeover
	}
	s, messages := news.Step(s, v)
	for _, m := range messages {
		outbox.Add(m.Stamped())
	}
	return s
}

// newsView reads the status as /health does, so a loop that hangs is a loss of protection.
func (a *Agent) newsView(ctx context.Context) news.View {
	st := a.Status()
	v := news.View{Now: time.Now(), After: a.cfg().NotifyAfter, Name: st.Name, Own: st.Report(),
		HandOver: st.facts.handOver, IsBack: st.facts.comingBack, WasPair: a.news.wasPair.Load()}
	if writer := a.news.writer.Load(); writer != nil {
		v.Writer = *writer
	}
	if credentials := a.news.credentials.Load(); credentials != nil {
		v.Credentials = *credentials
	}
	if st.Leader == "" {
		return v
	}
	ctx, cancel := context.WithTimeout(ctx, newsInterval)
	defer cancel()
	for _, other := range st.Others { // one may be a learner without an agent
		v.OtherName = other.Name
		report, found, err := agentreport.ReadLocal(ctx, a.cfg().client, other.ID)
		if err != nil {
			a.log.Debug("the other agent's report is not known", zap.Error(err))
		}
		if found {
			v.Other = &report
			break
		}
	}
	return v
}

// warnAtTimes logs an error that repeats, ever less often. err may be nil.
func (a *Agent) warnAtTimes(text string, err error) {
	if err == nil {
		return
	}
	repeated, isDue := a.logLimit.allow(text, time.Now())
	if isDue {
		a.log.Warn(text, zap.Error(err), zap.Int("repeated", repeated))
	}
}

// urlProblems are only warnings, because no member may lose its agent over a notification.
func (c Config) urlProblems() (problems []etcdsettings.Problem) {
	for _, file := range []string{c.NotifyURLFile, c.HeartbeatURLFile} {
		if file == "" {
			continue
		}
		if err := notify.CheckFile(file); err != nil {
			problems = append(problems, etcdsettings.Problem{What: "a URL cannot be used: " + err.Error(),
				Remedy: "correct that file, and let the agent's user read it: " + notify.Page})
		}
	}
	return problems
}
