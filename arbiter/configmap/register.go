package configmap

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"twok/arbiter"
	"twok/internal/kube"
)

const (
	// DefaultTimeout bounds a call whose context has no earlier deadline.
	DefaultTimeout = 5 * time.Second
	// DefaultKey is the ConfigMap's key that holds the value.
	DefaultKey = "record"
	// MaxValue is the largest value in bytes.
	MaxValue = 64 << 10

	// maxPluginWaiters is how many calls may wait for a credential plugin at a time.
	maxPluginWaiters = 8
)

// Config of a Register. The cluster and the credentials are not in it: they come
// from the kubeconfig or the pod's service account.
type Config struct {
	// Namespace and Name of the ConfigMap. The namespace must exist.
	Namespace, Name string
	// Key in the ConfigMap; "" is DefaultKey.
	Key string
	// Timeout of one call; 0 is DefaultTimeout.
	Timeout time.Duration

	kubeconfig string // for tests, in place of the environment's
}

// Register is an arbiter.Register; see the package documentation.
type Register struct {
	namespace, name, key string
	shown, server        string
	timeout              time.Duration
	kubeconfig           string
	slots                chan struct{}
	sender               arbiter.Sender
}

var _ arbiter.Register = (*Register)(nil)

// New checks the configuration, reads the kubeconfig and what it names, and sends
// nothing. Its error is ErrMisconfigured.
func New(cfg Config) (*Register, error) {
	r := &Register{
		namespace: cfg.Namespace, name: cfg.Name, key: cmp.Or(cfg.Key, DefaultKey),
		shown:   "configmap://" + cfg.Namespace + "/" + cfg.Name,
		timeout: cmp.Or(cfg.Timeout, DefaultTimeout), kubeconfig: cfg.kubeconfig,
		slots: make(chan struct{}, maxPluginWaiters),
	}
	fail := func(err error) (*Register, error) {
		return nil, fmt.Errorf("the arbiter %s: %w: %w", r.shown, arbiter.ErrMisconfigured, err)
	}
	if err := cfg.check(); err != nil {
		return fail(err)
	}
	a, err := kube.Load(r.kubeconfig)
	if err != nil {
		return fail(err)
	}
	r.server = a.Server()
	return r, nil
}

const (
	lowerDigits   = "abcdefghijklmnopqrstuvwxyz0123456789"
	lettersDigits = lowerDigits + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

func (cfg Config) check() error {
	label := func(s string) bool {
		return s != "" && strings.Trim(s, lowerDigits+"-") == "" && s[0] != '-' && s[len(s)-1] != '-'
	}
	if !label(cfg.Namespace) || len(cfg.Namespace) > 63 {
		return fmt.Errorf("namespace %q must be 1 to 63 lower-case letters, digits and '-'; "+
			"use configmap://NAMESPACE/NAME", cfg.Namespace)
	}
	for _, part := range strings.Split(cfg.Name, ".") {
		if !label(part) || len(cfg.Name) > 253 {
			return fmt.Errorf("name %q must be 1 to 253 lower-case letters, digits, '-' and '.'; "+
				"use configmap://NAMESPACE/NAME", cfg.Name)
		}
	}
	if cfg.Key != "" && (len(cfg.Key) > 253 || strings.Trim(cfg.Key, lettersDigits+"-_.") != "" ||
		cfg.Key == "." || strings.HasPrefix(cfg.Key, "..")) {
		return fmt.Errorf("key %q must be at most 253 letters, digits, '-', '_' and '.'", cfg.Key)
	}
	if cfg.Timeout < 0 {
		return fmt.Errorf("the timeout %v is negative", cfg.Timeout)
	}
	return nil
}

// String is the ConfigMap as a URL.
func (r *Register) String() string { return r.shown }

// Read implements arbiter.Register.
func (r *Register) Read(ctx context.Context) ([]byte, arbiter.Version, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	o, exists, err := r.get(ctx)
	if err != nil {
		return nil, arbiter.Absent, fmt.Errorf("read %s: %w", r.shown, err)
	}
	value, ok := o.value(r.key)
	if !exists || !ok {
		return nil, arbiter.Absent, nil
	}
	if len(value) > MaxValue {
		return nil, arbiter.Absent, fmt.Errorf("read %s: %w: key %s has more than %d bytes; "+
			"it is not a record", r.shown, arbiter.ErrMisconfigured, r.key, MaxValue)
	}
	return value, o.version(), nil
}

// get is the ConfigMap as it is now. Its error begins with the class.
func (r *Register) get(ctx context.Context) (o object, exists bool, err error) {
	a, c := r.send(ctx, get, nil)
	if c.class != nil {
		return o, false, fmt.Errorf("%w: %w", c.class, a.describe(c))
	}
	if err := a.refuseCached(); err != nil {
		return o, false, fmt.Errorf("%w: %w", arbiter.ErrMisconfigured, err)
	}
	if c.absent {
		return o, false, nil
	}
	if a.bodyErr != nil {
		return o, false, fmt.Errorf("%w: the response was truncated after %d bytes: %w",
			arbiter.ErrUnavailable, len(a.body), a.bodyErr)
	}
	o, err = r.decode(a)
	if err != nil {
		return o, false, fmt.Errorf("%w: %w", arbiter.ErrMisconfigured, err)
	}
	if o.DeletionTimestamp != nil {
		return o, false, fmt.Errorf("%w: the ConfigMap is being deleted (since %s) and is waiting "+
			"for its finalizers; let the deletion finish, or use another name",
			arbiter.ErrMisconfigured, o.DeletionTimestamp.UTC().Format(time.RFC3339))
	}
	return o, true, nil
}

// CompareAndSwap implements arbiter.Register.
func (r *Register) CompareAndSwap(ctx context.Context, prev arbiter.Version, next []byte) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	if err := r.swap(ctx, prev, next); err != nil {
		return fmt.Errorf("swap %s: %w", r.shown, err)
	}
	return nil
}

func (r *Register) swap(ctx context.Context, prev arbiter.Version, next []byte) error {
	if len(next) > MaxValue {
		return fmt.Errorf("%w: the new value has %d bytes, the limit is %d",
			arbiter.ErrMisconfigured, len(next), MaxValue)
	}
	if prev.Exists() {
		resourceVersion, uid, ok := split(prev)
		if !ok { // R2
			return fmt.Errorf("%w: version %.80q was not issued by this store",
				arbiter.ErrConflict, prev.Tag())
		}
		return r.write(ctx, patch, resourceVersion, uid, next)
	}
	o, exists, err := r.get(ctx)
	if err != nil {
		return fmt.Errorf("check whether it exists: %w", err)
	}
	if !exists {
		return r.write(ctx, post, "", "", next)
	}
	if _, ok := o.value(r.key); ok {
		return fmt.Errorf("%w: there is a value at version %s", arbiter.ErrConflict, o.version().Tag())
	}
	return r.write(ctx, patch, o.ResourceVersion, string(o.UID), next)
}

// write makes the one write of a call.
func (r *Register) write(ctx context.Context, method, resourceVersion, uid string,
	next []byte) error {
	var body []byte
	var err error
	if method == post {
		body, err = r.createBody(next)
	} else {
		body, err = mergePatch(r.key, resourceVersion, uid, next)
	}
	if err != nil {
		return fmt.Errorf("%w: encode: %w", arbiter.ErrMisconfigured, err)
	}
	a, c := r.send(ctx, method, body)
	if c.class != nil {
		return fmt.Errorf("%w: %w", c.class, a.describe(c))
	}
	if err := r.checkStored(a, next); err != nil {
		return fmt.Errorf("%w: %s answered %d: %w", arbiter.ErrUnknown, method, a.code, err)
	}
	return nil
}

// checkStored checks that the object in the answer holds what was sent.
func (r *Register) checkStored(a answer, next []byte) error {
	if a.bodyErr != nil {
		return fmt.Errorf("the response was truncated after %d bytes: %w", len(a.body), a.bodyErr)
	}
	if err := a.refuseCached(); err != nil {
		return err
	}
	o, err := r.decode(a)
	if err != nil {
		return err
	}
	if value, ok := o.value(r.key); !ok || !bytes.Equal(value, next) {
		return errors.New(
			"the ConfigMap does not hold what was sent; is there an admission webhook that changes it?")
	}
	return nil
}
