package maintain

import "fmt"

// Leaver is a member that is about to stop, as its agent sees it.
type Leaver struct {
	Armed  bool
	Reason string // why it is not armed
	// Checks is the result of a check, made just now, that would keep its next etcd from rejoining.
	Checks error
	// NextEtcd is the minor version that its next start runs, and OtherEtcd that of the other member,
	// as etcdapi.Minor gives them. Zero: not known.
	NextEtcd, OtherEtcd uint32
	// Calls is the error of a call that a rejoin needs.
	Calls error
}

// CouldRejoin is the guard of every hand-over. A hand-over removes the member, so it is made only
// if the member will come back by itself (P24).
//
// Errors: ErrRefused.
func (m Leaver) CouldRejoin() error {
	switch {
	case m.Checks != nil:
		return fmt.Errorf("%w: this member could not rejoin: %w", ErrRefused, m.Checks)
	case !m.Armed:
		return fmt.Errorf("%w: this member is not armed: %s", ErrRefused, m.Reason)
	case m.NextEtcd != 0 && m.NextEtcd < m.OtherEtcd:
		return fmt.Errorf("%w: this member's etcd is older than the other one, "+
			"and could not rejoin it", ErrRefused)
	case m.Calls != nil:
		return fmt.Errorf("%w: this member could not rejoin: %w", ErrRefused, m.Calls)
	}
	return nil
}
