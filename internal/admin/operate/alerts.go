package operate

import (
	"time"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// alertLimit bounds the test of all alerts. Our choice: each delivery has a shorter limit of its own.
const alertLimit = 10 * time.Minute

// TestAlerts is "haobox alert test".
var TestAlerts = rpc.Operation[AlertTest, []Delivery]{
	Name: "alert.test", Permission: access.RunNodes, Limit: alertLimit,
	Summary: "Send a test event from one node to the alerts in its cluster.conf.",
}

// AlertTest is the input of TestAlerts.
type AlertTest struct {
	// Name is that of an alert. "" means all alerts.
	Name string `json:"name,omitempty"`
}

// Target implements rpc.Targeted.
func (in AlertTest) Target() string { return in.Name }

// Delivery is the result of the test of one alert.
type Delivery struct {
	Alert string `json:"alert"`
	// Error is empty if the receiver has taken the event.
	Error string `json:"error,omitempty"`
}
