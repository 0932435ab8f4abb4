// Package clusterops has the general operations of the node API: the state of the cluster, its configuration, and the
// proofs of fencing. Its type Local is the cluster on which the handlers of all other packages work.
package clusterops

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

// Resolve completes the names of the request, and returns what to send to rgmanager. It changes r even if it fails:
// the names are then complete as far as it got. The errors have the wording of clusvcadm in RHEL 6.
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
