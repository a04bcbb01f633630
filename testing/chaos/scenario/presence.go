package scenario

import (
	"time"

	"twok/testing/chaos/report"
	"twok/testing/lab"
)

// pollInterval is how often the sites' processes are polled, for the timeline.
const pollInterval = 100 * time.Millisecond

// pollProcesses polls the sites' processes until the returned function is called. That function
// returns which programs did not run, and when.
func pollProcesses(site func(string) *lab.Site, start time.Time) (stop func() []report.Absence) {
	over, found := make(chan struct{}), make(chan []report.Absence)
	go func() {
		var a absences
		for tick := time.NewTicker(pollInterval); ; {
			for _, name := range lab.Sites {
				if etcd, agent, err := lab.ProcStates(site(name)); err == nil { // an unknown state is not an absence
					now := time.Since(start)
					a.add(now, name, report.Etcd, etcd)
					a.add(now, name, report.Agent, agent)
				}
			}
			select {
			case <-over:
				tick.Stop()
				found <- a
				return
			case <-tick.C:
			}
		}
	}()
	return func() []report.Absence {
		close(over)
		return <-found
	}
}

type absences []report.Absence

// add records one poll of a program: it extends, begins or ends an absence.
func (a *absences) add(now time.Duration, site, program string, state lab.ProcState) {
	for i := len(*a) - 1; i >= 0; i-- {
		if x := &(*a)[i]; x.Site == site && x.Program == program {
			if x.Ended {
				break
			}
			x.To = now
			if x.State == string(state) {
				return
			}
			x.Ended = true
			break
		}
	}
	if state != lab.Running {
		*a = append(*a, report.Absence{Site: site, Program: program, State: string(state), From: now, To: now})
	}
}
