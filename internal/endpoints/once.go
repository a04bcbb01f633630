package endpoints

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"twok/internal/daemon"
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
	defer api.close()
	r := reader{api: api, local: localAddresses}
	v, problems, err := r.read(ctx)
	denied, _ := r.permissions()
	if err != nil {
		return statusAfter(cfg, nil, plan{problems: append(denied, apiProblem(err))}), ctx.Err()
	}
	v.dryRun = true
	p, _ := decide(cfg, memory{}, v)
	if p.target.IsValid() {
		pr := prober{cfg: cfg}
		defer pr.close()
		for range inARow {
			v.own = v.own.after(pr.probe(ctx, p.target))
		}
		p, _ = decide(cfg, memory{}, v)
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
	ErrStillPublished = errors.New("a publisher still runs")
)

// reconcileWithin is more than the 10 s in which an apiserver puts the stock slice back.
const reconcileWithin = 15 * time.Second

// Remove deletes the slices of all publishers, and returns their names. It first waits until the
// apiservers have their own slice in the Service again. tell is told when it has to wait.
func Remove(ctx context.Context, cfg Config, tell func(string)) (deleted []string, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	// Unlike a publisher, this may go through the Service.
	api := &client{cfg: cfg, server: cfg.Server}
	if err := api.open(); err != nil {
		return nil, err
	}
	defer api.close()
	ours, stock, err := awaitStock(ctx, api, tell)
	if err != nil {
		return nil, err
	}
	if len(ours) == 0 {
		return nil, touchStock(ctx, api, "") // an earlier run may have been interrupted
	}
	// Cilium drops an address with each slice, and takes it back when the stock slice changes. The
	// slices with addresses of their own go last, because they carry the pods until then.
	ours = slices.Concat(
		where(ours, func(s slice) bool { return s.sound() && stock.has(s) }),
		where(ours, func(s slice) bool { return !s.sound() || !stock.has(s) }))
	for _, s := range ours {
		name := s.Meta.Name
		if err := touchStock(ctx, api, name); err != nil {
			return deleted, err
		}
		_, err := ask[struct{}](ctx, api, "delete the EndpointSlice "+name,
			http.MethodDelete, slicesPath+"/"+name, nil)
		if err != nil && statusOf(err) != http.StatusNotFound {
			return deleted, err
		}
		deleted = append(deleted, name)
	}
	if err := touchStock(ctx, api, ""); err != nil {
		return deleted, err
	}
	if !daemon.Sleep(ctx, 2*interval) {
		return deleted, ctx.Err()
	}
	all, err := api.slicesInService(ctx)
	if back := where(all, slice.ours); len(back) > 0 {
		err = fmt.Errorf("%w: the slice %s is back", ErrStillPublished, back[0].Meta.Name)
	}
	return deleted, err
}

// touchStock changes the stock slice, by a note that names the slice which is deleted next.
func touchStock(ctx context.Context, api *client, next string) (err error) {
	for range burst {
		var stock *slice
		stock, err = get[slice](ctx, api, "EndpointSlice", slicesPath, serviceName)
		if err != nil || stock == nil || stock.Meta.Annotations[removingNote] == next {
			return err
		}
		touched := stock.copy()
		touched.Meta.note(removingNote, next)
		if err = api.write(ctx, write{slice: &touched}); statusOf(err) != http.StatusConflict {
			break
		}
	}
	return err
}

// awaitStock returns the publishers' slices as soon as the Service can do without them, and the
// stock slice.
func awaitStock(ctx context.Context, api *client, tell func(string)) ([]slice, *slice, error) {
	for end, first := time.Now().Add(reconcileWithin), true; ; first = false {
		all, err := api.slicesInService(ctx)
		if err != nil {
			return nil, nil, err
		}
		ours, stock := where(all, slice.ours), find(all, serviceName)
		switch {
		case len(ours) == 0, stock != nil && stock.ready():
			return ours, stock, nil
		case time.Now().After(end):
			return nil, nil, ErrWouldBeEmpty
		case first:
			tell(fmt.Sprintf("waiting up to %v for an apiserver to fill the Service", reconcileWithin))
		}
		if !daemon.Sleep(ctx, interval) {
			return nil, nil, ctx.Err()
		}
	}
}
