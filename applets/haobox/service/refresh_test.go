package service

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
)

// Operator.Settle does not wait for a health check. If that counted as a move, AwaitMoves would never pause.
func TestMoving(t *testing.T) {
	t.Parallel()
	s := api.Service{State: api.ServiceStarting, OwnerName: "n1"}
	if !moving(s) {
		t.Error("a service that is starting does not count as moving")
	}
	s.Wait.For = api.WaitForHealth
	if moving(s) {
		t.Error("a service that waits for its health check counts as moving")
	}
}
