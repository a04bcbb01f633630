package install

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"twok/internal/install/systemd"
	"twok/internal/pair/member"
	"twok/internal/ui"
)

// This file refuses to install a service beside a process that already does its work. The new unit
// would fail to start, that process would answer the wait for readiness, and at its next restart
// the unit would take its place.

// isRunning says whether a unit of this service has a process.
func (in *installation) isRunning(ctx context.Context) (bool, error) {
	units := []string{in.service.UnitName()}
	if units[0] == agentUnit {
		units = append(units, superviseUnit)
	}
	for _, unit := range units {
		if s, err := systemd.Show(ctx, unit); err != nil || s.PID != 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// checkNoOtherAgent refuses if the data directory has an agent that the installer does not manage.
func (in *installation) checkNoOtherAgent(ctx context.Context) error {
	if in.dataDir == "" {
		return nil
	}
	if running, err := in.isRunning(ctx); running || err != nil {
		return err
	}
	lock, err := member.LockDirectory(in.dataDir)
	switch {
	case errors.Is(err, member.ErrHeld):
		return ui.Hint(fmt.Errorf("nothing was installed: the etcd of %s already has an agent, "+
			"which is not the service %s", in.dataDir, in.Name),
			"change that agent's settings instead (with the compose file, see docs/docker.md), "+
				"or stop it first")
	case errors.Is(err, os.ErrNotExist): // the directory of a new member
		return nil
	case err != nil:
		return err
	}
	return lock.Close()
}

// checkHealthPortIsFree refuses if another process listens on the service's health port.
func (in *installation) checkHealthPortIsFree(ctx context.Context) error {
	listen := in.get("health-listen")
	if listen == "" {
		return nil
	}
	if running, err := in.isRunning(ctx); running || err != nil {
		return err
	}
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", dialable(listen))
	if err != nil {
		return ctx.Err()
	}
	inUse := fmt.Errorf("nothing was installed: %s is in use by a process that is not the service %s",
		listen, in.Name)
	return ui.Hint(errors.Join(inUse, conn.Close()), "`ss -ltnp` shows that process. If it is a twok "+
		in.service.Name+", keep it or stop it first; otherwise set --health-listen to a free port")
}
