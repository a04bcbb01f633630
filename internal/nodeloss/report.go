package nodeloss

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/internal/notify"
	"twok/internal/ui"
)

const (
	eventsPath = "/api/v1/namespaces/default/events"
	// eventSource is the component of each Event.
	eventSource = "twok-kubeadm"
)

// reporter tells people what the controller does, and what it refuses.
type reporter struct {
	self, checkCommand string
	*errorLog
	metrics Metrics
	notify  func(notify.Message) // may be nil
	// events wait here, because a webhook on the lost node may delay each of them.
	events chan *corev1.Event

	// Of the last round.
	lost, falseProof []string
	refused          map[actKey]*refusal
}

func newReporter(cfg Config, log *errorLog, metrics Metrics) *reporter {
	return &reporter{self: cfg.Node, notify: cfg.Notify, errorLog: log, metrics: metrics,
		events: make(chan *corev1.Event, 256), checkCommand: cfg.CheckCommand}
}

// reportPlan logs a refusal once, for as long as it holds.
func (r *reporter) reportPlan(nodes []*corev1.Node, p plan) {
	var falseProof []string
	for _, n := range nodes {
		if StateOf(n).FalseProof {
			falseProof = append(falseProof, n.Name)
		}
	}
	show(r.metrics.lost, r.lost, p.lost)
	show(r.metrics.falseProof, r.falseProof, falseProof)
	r.lost = p.lost
	r.falseProof = falseProof

	before := r.refused
	r.refused = map[actKey]*refusal{}
	for _, a := range p.refused {
		r.refused[a.key()] = a.by
		// A cause that is about the node would otherwise be repeated for each of its pods.
		isNews := a.by.text != "" && (a.pod() == nil || a.by == byObserver || a.by.isAboutPod())
		if isNews && before[a.key()] != a.by {
			r.log.Info("skipped because "+a.by.text, zap.String("node", a.node.Name),
				zap.String("refused", strings.TrimPrefix(string(a.kind), "announce-")),
				zap.String("object", kube.NameOf(a.object)), zap.String("refusal", a.by.name))
		}
	}
}

// reportDone gives the acts of one kind on one node a line in the log and an Event.
func (r *reporter) reportDone(done []act) {
	done = slices.DeleteFunc(done, func(a act) bool { return kinds[a.kind].reason == "" })
	for len(done) > 0 {
		first := done[0]
		isAlike := func(a act) bool { return a.kind == first.kind && a.node.UID == first.node.UID }
		var names []string
		for _, a := range done {
			if !isAlike(a) {
				continue
			}
			r.metrics.Count(string(a.kind))
			if a.detail != "" || a.object.GetUID() != a.node.UID {
				names = append(names, cmp.Or(a.detail, kube.NameOf(a.object)))
			}
		}
		done = slices.DeleteFunc(done, isAlike)
		kind := kinds[first.kind]
		text := strings.TrimSuffix(kind.text+": "+strings.Join(names, ", "), ": ")
		event := newEvent(r.self, first.node, kind.reason, text)
		log := r.log.Info
		if kind.isWarning {
			log = r.log.Warn
			event.Type = corev1.EventTypeWarning
		}
		log(text, zap.String("node", first.node.Name), zap.String("act", string(first.kind)))
		if m, found := messageFor(first, r.checkCommand); found && r.notify != nil {
			r.notify(m.Stamped())
		}
		select {
		case r.events <- event:
		default: // the log has it
		}
	}
}

func (r *reporter) writeEvents(ctx context.Context, api *ways) {
	for {
		select {
		case <-ctx.Done():
			api.Close()
			return
		case event := <-r.events:
			r.writeEvent(ctx, api, event)
		}
	}
}

// writeEvent keeps trying, because the API is often away just when there is something to tell.
func (r *reporter) writeEvent(ctx context.Context, api *ways, event *corev1.Event) {
	for {
		api.Timeout = kube.AdmissionTimeout
		err := kube.Send(ctx, api.Client, http.MethodPost, eventsPath, event)
		if kube.StatusCode(err) == http.StatusConflict { // an earlier attempt has arrived
			err = nil
		}
		r.note("creating an Event", err)
		pause, _ := kube.Throttled(err)
		if IsFinal(err) || !clock.Sleep(ctx, max(pause, time.Second)) {
			return
		}
		api.change()
	}
}

// IsFinal says whether another attempt to write an Event would end as this one did.
func IsFinal(err error) bool {
	code := kube.StatusCode(err)
	passes := code == http.StatusUnauthorized || code == http.StatusTooManyRequests
	return err == nil || code/100 == 4 && !passes
}

func newEvent(from string, node *corev1.Node, reason, text string) *corev1.Event {
	const longestText = 1000
	now := metav1.NewTime(time.Now())
	return &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("%.200s.%x", node.Name, now.UnixNano())},
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: node.Name,
			UID: node.UID},
		Type: corev1.EventTypeNormal, Reason: reason, Message: fmt.Sprintf("%.*s", longestText, text),
		Source:         corev1.EventSource{Component: eventSource, Host: from},
		FirstTimestamp: now, LastTimestamp: now, Count: 1,
	}
}

// WriteEvent writes an Event of a node's watcher on its own Node.
func WriteEvent(ctx context.Context, api *kube.Client, own *corev1.Node,
	reason, text string) error {
	return kube.Send(ctx, api, http.MethodPost, eventsPath, newEvent(own.Name, own, reason, text))
}

// errorLog logs an error once for as long as the same work fails.
type errorLog struct {
	log     *zap.Logger
	failing sync.Map // by what
}

func (l *errorLog) note(what string, err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		l.failing.Delete(what)
		return
	}
	_, isKnown := l.failing.LoadOrStore(what, true)
	if !isKnown {
		l.warn(what, err)
	}
}

func (l *errorLog) warn(what string, err error) {
	l.log.Warn(what+" failed", zap.String("error", ui.OneLine(err.Error())))
}
