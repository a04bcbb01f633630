package leader

// Reason names a decision.
type Reason string

// The reasons. Only Rescue and Preferred request a transfer.
const (
	Rescue    Reason = "cut-off"
	Preferred Reason = "preferred"

	AllFollow         Reason = "all-follow"
	Leading           Reason = "leading"
	Learner           Reason = "learner"
	Holding           Reason = "holding"
	OthersFirst       Reason = "others-first"
	Settling          Reason = "settling"
	Election          Reason = "election"
	Leaderless        Reason = "no-leader"
	LeaderUnreached   Reason = "leader-unreached"
	MemberUnreached   Reason = "member-unreached"
	NoQuorum          Reason = "no-quorum"
	Behind            Reason = "behind"
	CatchingUp        Reason = "catching-up"
	Cooldown          Reason = "in-vain"
	TransferFailed    Reason = "move-failed"
	WeightUnpublished Reason = "weight-unpublished"
	TooFewVoters      Reason = "too-few-voters"
	EtcdUnreached     Reason = "etcd-unreached"
	NoMemberList      Reason = "no-member-list"
	NoAccess          Reason = "no-access"
	ModeObserve       Reason = "mode-observe"
	ModeOff           Reason = "mode-off"
	Starting          Reason = "starting"
)

// Explanation says what a reason means, and what an operator can do.
type Explanation struct {
	Reason          Reason
	Meaning, Remedy string
}

// Explanations has every reason. The table in docs/leader.md is made from it.
func Explanations() []Explanation {
	return []Explanation{
		{Rescue, "this member requests a transfer, because a voter is cut off from the leader", ""},
		{Preferred, "this member requests a transfer, because its weight is higher", ""},
		{AllFollow, "every voter follows the leader", ""},
		{Leading, "this member leads; only a follower requests a transfer", ""},
		{Learner, "this member is a learner, and cannot lead", ""},
		{Holding, "a voter is cut off, and the hold time has not elapsed yet", ""},
		{OthersFirst, "a member with a higher weight or a lower ID may ask first", ""},
		{Settling, "this member is preferred, and waits for --return-after", ""},
		{Election, "the members do not agree on the leader yet", ""},
		{Leaderless, "this member has no leader", "see the reason on the other members"},
		{LeaderUnreached, "the leader's client port does not respond from here",
			"open the members' advertised client URLs to each other"},
		{MemberUnreached, "a voter is unreachable from here, so a transfer might cut it off",
			"repair that member or the link to it; run twok leader on every member"},
		{NoQuorum, "no majority is known to follow the leader", "repair the members or their links"},
		{Behind, "this member's log is behind the leader's", "check this member's disk and link"},
		{CatchingUp,
			"the leader can reach the affected member, which is starting or receiving a snapshot",
			"wait; if this persists, check that member's log"},
		{Cooldown,
			"the cut-off voter was also cut off when this member was the leader, " +
				"and has not recovered since",
			"check that member's disk, and the MTU of its links"},
		{TransferFailed, "the last transfer failed, and the next one is delayed",
			"read the error in the log"},
		{WeightUnpublished, "this member's weight is not in etcd yet",
			"see the problems in /health; an alarm such as NOSPACE prevents the write"},
		{TooFewVoters, "the cluster has fewer than three voters",
			"use twok agent for two voters"},
		{EtcdUnreached, "the local etcd's client port does not respond",
			"start etcd, or correct --client-url and the --client-* certificates"},
		{NoMemberList, "the local etcd's peer port returns no member list that includes this member",
			"correct --peer-url and the --peer-* certificates"},
		{NoAccess, "etcd rejects the credentials",
			"set --client-cert, or --user and --password-file, for a user with the root role"},
		{ModeObserve, "this member would request a transfer", "set --mode enforce"},
		{ModeOff, "nothing is polled", "set --mode enforce"},
		{Starting, "the first poll has not finished yet", ""},
	}
}

// Remedy is what an operator can do. It is empty if there is nothing to do.
func (r Reason) Remedy() string {
	for _, e := range Explanations() {
		if e.Reason == r {
			return e.Remedy
		}
	}
	return ""
}
