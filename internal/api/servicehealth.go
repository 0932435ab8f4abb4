package api

import (
	"cmp"
	"time"
)

// HealthState says whether a running service serves.
type HealthState string

// These are the states of a service's health.
const (
	// HealthUnknown is the state of a service that does not run, or that has neither a check nor a listening socket.
	HealthUnknown HealthState = ""
	// HealthPending says that the service has not passed since it was started or changed, and still has time to.
	HealthPending HealthState = "pending"
	HealthPassing HealthState = "passing"
	HealthFailing HealthState = "failing"
)

// ServiceHealth is the result of a service's health check. For a service without one, it is what its listening sockets
// show. Every command, page and alert that asks whether a service serves reads it.
type ServiceHealth struct {
	// Check describes the configured check without secrets, such as "http://:8080/ready". It is "" if there is none.
	Check string `json:"check,omitempty"`
	// State is the result on the service's owner, which is the node that runs it.
	State HealthState `json:"state,omitempty"`
	// Since is when State or Rejected last changed, in whole seconds.
	Since time.Time `json:"since,omitzero"`
	// Text says in our own words why the service has not passed, such as "status 503".
	Text string `json:"text,omitempty"`
	// Output is the beginning of the page, or the last line of the command. The application has written it.
	Output string `json:"output,omitempty"`
	// Rejected says that the application has lately answered, so it does not hang. Either the answer was wrong, or
	// only the front page has answered and the checked page has not.
	Rejected bool `json:"rejected,omitempty"`
	// Recovering says that the check has failed, and has not passed since, although State may be pending again.
	Recovering bool `json:"recovering,omitempty"`
	// Everywhere says that the check fails, and that no node is left to try. The service keeps running where it is.
	Everywhere bool `json:"everywhere,omitempty"`
	// CannotStop says that the check fails, and that the service is still on its node because its stop has failed.
	CannotStop bool `json:"cannot_stop,omitempty"`
	// ReportOnly says that the check fails, and that the service is not restarted for that because it answers.
	ReportOnly bool `json:"report_only,omitempty"`
	// BackingOff says that the check fails, and that the next recovery waits for Service.RetryAt.
	BackingOff bool `json:"backing_off,omitempty"`
	// StartSeconds is how long the service is known to need from a start until it passes. It is the time of the last
	// successful start, or that of a later start that took longer and was given up.
	StartSeconds uint32 `json:"start_seconds,omitempty"`
	// Ports are the TCP ports on which the service was last seen to listen for clients, sorted. They outlast a stop.
	Ports []uint16 `json:"ports,omitempty"`
	// Page is the URL, without a host, of a page that a service without a check has been seen to serve, or "".
	Page string `json:"page,omitempty"`
	// PageOK says that the last accepted answer of Page had a status below 400. A 4xx status is normally accepted too,
	// but with PageOK it is not accepted as the first answer after a start or a change.
	PageOK bool `json:"page_ok,omitempty"`
	// Outage says that State is failing because a resource, such as a link, is down, and the owner is waiting for it.
	Outage bool `json:"outage,omitempty"`
	// Requested says that the cause of that outage is a stop or a restart that somebody has asked systemd for.
	Requested bool `json:"requested,omitempty"`
	// Peer says whether other nodes reach the service's address. It is unknown unless State is passing, and if no node
	// can try.
	Peer HealthState `json:"peer,omitempty"`
	// PeerText says why they do not, such as "n2 cannot reach 192.0.2.9:80: no route to host".
	PeerText string `json:"peer_text,omitempty"`
}

// commandCheck is the value of ServiceHealth.Check for every check that runs a command, whose words may be secret.
const commandCheck = "command"

// ReportOnlyReason says in a clause why a failing check with ReportOnly does not restart its service.
func (h ServiceHealth) ReportOnlyReason() string {
	if h.Check == commandCheck {
		return "its health command has not timed out"
	}
	return "it still answers"
}

// Verdict combines what the owner and the other nodes see. Once the service passes on its owner, the result of the
// other nodes decides, if there is one. why is set for a service that fails, and may be set for one that is pending.
func (h ServiceHealth) Verdict() (state HealthState, why string) {
	if h.State == HealthPassing {
		return cmp.Or(h.Peer, h.State), h.PeerText
	}
	return h.State, h.Text
}
