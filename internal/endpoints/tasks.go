package endpoints

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"twok/internal/clock"
	"twok/internal/kube"
)

// Check reads and probes as a publisher does, and writes nothing. Its error is about the settings
// or the credentials. All else is a problem in the status.
func Check(ctx context.Context, cfg Config) (Status, error) {
	if err := cfg.Validate(); err != nil {
		return Status{}, err
	}
	api, err := connect(cfg)
	if err != nil {
		return Status{}, err
	}
	defer api.Close()
	r := reader{api: api, local: localAddresses}
	v, problems, err := r.read(ctx)
	denied, _ := r.permissions()
	if err != nil {
		return statusAfter(cfg, nil, plan{problems: append(denied, apiProblem(err))}), ctx.Err()
	}
	v.dryRun = true
	p, _ := decide(cfg, history{}, v)
	if p.target.IsValid() {
		pr := prober{cfg: cfg}
		defer pr.close()
		for range probeThreshold {
			v.localHealth = v.localHealth.after(pr.probe(ctx, p.target))
		}
		p, _ = decide(cfg, history{}, v)
	}
	p.problems = slices.Concat(denied, problems, p.problems)
	return statusAfter(cfg, &v, p), ctx.Err()
}

// Errors of Remove.
var (
	// ErrWouldBeEmpty: nothing was deleted.
	ErrWouldBeEmpty = errors.New("no apiserver has put its address into the slice kubernetes, " +
		"so the Service would be empty")
	// ErrStillPublished: a slice has come back.
	ErrStillPublished = errors.New("a publisher is still running")
)

// reconcileTimeout is more than the 10 s in which an apiserver puts the default slice back.
const reconcileTimeout = 15 * time.Second

// Remove deletes the slices of all publishers, and returns their names. It first waits until the
// apiservers have their own slice in the Service again. It calls notify when it has to wait.
func Remove(ctx context.Context, cfg Config, notify func(string)) (deleted []string, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	// Unlike a publisher, this may go through the Service.
	api := newClient(cfg)
	if err := api.Open(); err != nil {
		return nil, err
	}
	defer api.Close()
	ours, defaultSlice, err := awaitDefaultSlice(ctx, api, notify)
	if err != nil {
		return nil, err
	}
	if len(ours) == 0 {
		return nil, touchDefaultSlice(ctx, api, "") // an earlier run may have been interrupted
	}
	// Cilium drops an address with each slice, and takes it back when the default slice changes. The
	// slices with addresses of their own go last, because they carry the pods until then.
	ours = slices.Concat(
		where(ours, func(s slice) bool { return s.wellFormed() && defaultSlice.has(s) }),
		where(ours, func(s slice) bool { return !s.wellFormed() || !defaultSlice.has(s) }))
	for _, s := range ours {
		name := s.Meta.Name
		if err := touchDefaultSlice(ctx, api, name); err != nil {
			return deleted, err
		}
		_, err := send[struct{}](ctx, api, "delete the EndpointSlice "+name,
			http.MethodDelete, slicesPath+"/"+name, nil)
		if err != nil && kube.StatusCode(err) != http.StatusNotFound {
			return deleted, err
		}
		deleted = append(deleted, name)
	}
	if err := touchDefaultSlice(ctx, api, ""); err != nil {
		return deleted, err
	}
	if !clock.Sleep(ctx, 2*interval) {
		return deleted, ctx.Err()
	}
	all, err := api.slicesInService(ctx)
	if back := where(all, slice.managedByTwok); len(back) > 0 {
		err = fmt.Errorf("%w: the slice %s was recreated", ErrStillPublished, back[0].Meta.Name)
	}
	return deleted, err
}

// touchDefaultSlice changes the default slice, by an annotation that names the slice which is
// deleted next.
func touchDefaultSlice(ctx context.Context, api *client, next string) (err error) {
	for range maxBurst {
		var defaultSlice *slice
		defaultSlice, err = get[slice](ctx, api, "EndpointSlice", slicesPath, serviceName)
		if err != nil || defaultSlice == nil ||
			defaultSlice.Meta.Annotations[removingAnnotation] == next {
			return err
		}
		touched := defaultSlice.copy()
		touched.annotate(removingAnnotation, next)
		if err = api.write(ctx, write{slice: &touched}); kube.StatusCode(err) != http.StatusConflict {
			break
		}
	}
	return err
}

// awaitDefaultSlice returns the publishers' slices as soon as the Service can do without them, and
// the default slice.
func awaitDefaultSlice(ctx context.Context, api *client, notify func(string),
) ([]slice, *slice, error) {
	for end, first := time.Now().Add(reconcileTimeout), true; ; first = false {
		all, err := api.slicesInService(ctx)
		if err != nil {
			return nil, nil, err
		}
		ours := where(all, slice.managedByTwok)
		defaultSlice := find(all, serviceName)
		switch {
		case len(ours) == 0, defaultSlice != nil && defaultSlice.ready():
			return ours, defaultSlice, nil
		case time.Now().After(end):
			return nil, nil, ErrWouldBeEmpty
		case first:
			notify(fmt.Sprintf("waiting up to %v for an apiserver to populate the Service",
				reconcileTimeout))
		}
		if !clock.Sleep(ctx, interval) {
			return nil, nil, ctx.Err()
		}
	}
}
