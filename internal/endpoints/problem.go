package endpoints

import "fmt"

// Code names a kind of problem. docs/endpoints.md lists them.
type Code string

// The codes.
const (
	NoAPI             Code = "api"
	NoPermission      Code = "permission"
	NoNode            Code = "node"
	WrongAddress      Code = "address"
	NoZoneLabel       Code = "zone-label"
	NoLease           Code = "lease"
	ServerDown        Code = "server-unready"
	ProbeInconclusive Code = "probe"
	LastReady         Code = "last-ready"
	Reconciler        Code = "reconciler"
	Unpublished       Code = "unpublished"
	ForeignSlice      Code = "foreign-slice"
	TooManyZones      Code = "too-many-zones"

	ServiceEmpty    Code = "service-empty"
	PortUnconfirmed Code = "port-unconfirmed"
	Calico          Code = "calico"
)

// Codes are all of them.
var Codes = []Code{NoAPI, NoPermission, NoNode, WrongAddress, NoZoneLabel, NoLease, ServerDown,
	ProbeInconclusive, LastReady, Reconciler, Unpublished, ForeignSlice, TooManyZones, ServiceEmpty,
	PortUnconfirmed, Calico}

// Problem is something that is not as it should be, with what to do about it.
type Problem struct {
	Code   Code   `json:"code"`
	Detail string `json:"detail"`
	Remedy string `json:"remedy"`
}

// Expected says whether each cluster has this problem until its apiservers stop reconciling.
func (p Problem) Expected() bool { return p.Code == Reconciler || p.Code == Unpublished }

func problem(code Code, remedy, format string, args ...any) Problem {
	return Problem{code, fmt.Sprintf(format, args...), remedy}
}
