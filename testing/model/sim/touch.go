package sim

import (
	"slices"

	"twok/internal/pair/failover"
)

// purposes has the operations for which each action may touch etcd or its data.
var purposes = map[failover.ActionKind][]failover.Operation{
	failover.Stop: {failover.ToStopForClaim, failover.ToRunOrder, failover.ToGiveBack,
		failover.ToRejoin, failover.ToStopOnLoss, failover.ToKeepDown, failover.ToFinishClaim},
	failover.Restart:            {failover.ToRestartRaft},
	failover.Halt:               {failover.ToKeepDown},
	failover.Evict:              {failover.ToKeepDown},
	failover.TransferLeadership: {failover.ToTransfer, failover.ToPrefer},
	failover.SendStepDown:       {failover.ToStopForClaim},
	failover.SendVote:           {failover.ToChangeData},
	failover.SendRemoval:        {failover.ToChangeData},
	failover.SendCommit:         {failover.ToChangeData},
	failover.Append:             {failover.ToChangeData},
	failover.Undo:               {failover.ToGiveBack},
	failover.Rewrite:            {failover.ToChangeData},
	failover.RepairRaft:         {failover.ToChangeData},
	failover.DiscardOldWALs:     {failover.ToChangeData},
}

// checkPurpose checks that exactly the actions which touch etcd name one of their operations.
func (a *agent) checkPurpose(act *failover.Action) {
	allowed, touches := purposes[act.Kind]
	named := slices.Contains(allowed, act.For) || !touches && act.For == 0
	if touches != act.Kind.Touches() || !named {
		a.s.w.violation("%s asks for %s in order to %q", a.s.name, act.Kind, act.For)
	}
}
