// Package ondemand does what a person or another program asks of fencing, outside of fenced: it checks the fence
// devices, fences a node, confirms that a node is off, and waits until fenced knows that it is. The commands
// fence_check, fence_node, fence_ack_manual and fence_domain print its results. doctor and ricci call it directly.
package ondemand

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// CallLimit bounds each question to fenced or to the cluster engine. Our choice.
const CallLimit = 10 * time.Second

// ErrGaveWay means that a check has ended because a node is to be fenced.
var ErrGaveWay = errors.New(`the check was canceled because a node is being fenced; see "haobox status"`)

// MethodResult is what the devices of one fence method have answered in a check.
type MethodResult struct {
	// Node is the name of the node.
	Node string
	// Method counts the node's methods from 1.
	Method int
	// Skipped says that the method was not asked, because its devices cannot report a status (as with fence_kdump),
	// and those of another method can.
	Skipped bool
	// Failed says that the check has not shown the method to work. That includes a device that cannot be asked.
	Failed bool
	// Refused is the stronger case of Failed: a device has really failed, and is not merely one that cannot be asked.
	Refused bool
	// Faults are the devices that did not work.
	Faults []DeviceFault
}

// Reason returns the last thing that a failed device has said, without exit status and time stamp. It may be "".
func (r MethodResult) Reason() string {
	for _, fault := range slices.Backward(r.Faults) {
		if fault.Detail != "" {
			return method.AgentMessage(strings.TrimSpace(fault.Detail))
		}
	}
	return ""
}

// Cause returns why the devices have failed.
func (r MethodResult) Cause() (c fence.Cause) {
	for _, fault := range r.Faults {
		c |= fault.Cause
	}
	return c
}

// SaidOff reports whether a device has called the node off, although the node is running.
func (r MethodResult) SaidOff() bool {
	return slices.ContainsFunc(r.Faults, func(d DeviceFault) bool { return d.Code == api.CodeStatusOff })
}

// DeviceFault is a device that did not work in a check. Its Detail says why, or is "".
type DeviceFault struct {
	fencing.DeviceResult
	// Args are the arguments of the agent's runs, without secrets.
	Args []string
}
