// Package operate carries out operations on a running cluster. It implements the everyday commands of haobox, and the
// requests of clusvcadm and luci.
package operate

import (
	"fmt"

	"github.com/haobox/haobox/internal/api"
)

// ServiceRequest is a request about a service, with the names that a person has given.
type ServiceRequest struct {
	// Action is one of those of api.Request.
	Action string
	// Service may lack the prefix "service:".
	Service string
	// Node is where the service should run, or "". The beginning of a name is enough.
	Node string
}

// Resolve completes the names of the request, and returns what to send to rgmanager. It has completed them as far
// as it could if it returns an error.
func (r *ServiceRequest) Resolve(status *api.Status) (api.Request, error) {
	r.Service = status.FullName(r.Service)
	request := api.Request{Service: r.Service, Action: r.Action}
	if r.Node == "" {
		return request, nil
	}
	if status.Node(r.Node) == nil {
		matches := status.Closest(r.Node)
		if len(matches) == 0 {
			return request, fmt.Errorf("No matches for '%s' found", r.Node) //nolint:staticcheck // as in clusvcadm
		}
		if len(matches) > 1 {
			//nolint:staticcheck // as in clusvcadm
			return request, fmt.Errorf("More than one possible match for '%s' found", r.Node)
		}
		r.Node = matches[0]
	}
	node := status.Node(r.Node)
	if r.Action == "migrate" && !node.Online {
		return request, fmt.Errorf("'%s' is offline", r.Node)
	}
	request.Target = node.ID
	return request, nil
}

// Attempt says in the words of clusvcadm what is being tried. The result can follow on the same line.
func (r ServiceRequest) Attempt() string {
	moves := r.Action == "relocate" || r.Action == "migrate"
	doing := map[string]string{
		"enable": "trying to enable", "disable": "disabling", "stop": "stopping", "restart": "trying to restart",
		"freeze": "freezing", "unfreeze": "unfreezing", "convalesce": "convalescing",
	}[r.Action]
	switch {
	case moves && r.Node != "":
		return fmt.Sprintf("Trying to %s %s to %s...", r.Action, r.Service, r.Node)
	case moves:
		return fmt.Sprintf("Trying to %s %s...", r.Action, r.Service)
	case r.Node != "":
		return fmt.Sprintf("Member %s %s %s...", r.Node, doing, r.Service)
	}
	return fmt.Sprintf("Local machine %s %s...", doing, r.Service)
}

// RefusedByLock reports whether a request has failed because the services are locked.
func RefusedByLock(a api.Answer, before *api.Status) bool {
	return a.Code == api.ResultAgain && before.Locked
}

// Reason explains an answer beyond its code, or returns "". before is the status from before the request.
func Reason(a api.Answer, before *api.Status) string {
	if RefusedByLock(a, before) {
		return "services are locked; clusvcadm -u unlocks them"
	}
	return a.Reason
}
