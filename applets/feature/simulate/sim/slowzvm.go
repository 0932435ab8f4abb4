package sim

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// slowOrders are the faults of zvmsim with which z/VM executes an order late. With stall-id the connection waits, with
// late it is closed, and with async the answer is that the work has begun. count=1 slows only the first order.
var slowOrders = []string{"stall-id", "stall-id,count=1", "late", "late,count=1", "async"}

// slowZVM is the story of a z/VM that is late in executing orders (requests to log a guest off). Nodes fail one at a
// time, and no operator helps. Each node must come back by itself, and no order for its old boot may hit the new one.
func (s *story) slowZVM() {
	w := s.w
	s.awaitCalm()
	for range s.Steps {
		if w.violated() {
			return
		}
		w.faults++
		// The delay stays below RequestLifetime, the time for which fenced allows that an order may still act.
		s.addFault(fmt.Sprintf("function=Image_Deactivate,do=%s,delay=%v",
			slowOrders[w.rng.IntN(len(slowOrders))], w.between(3*time.Second, fence.RequestLifetime-time.Second)))
		victim := w.anyHost()
		boots, orders := victim.bootCount, len(w.fences.orders)
		victim.off("it halts")           // Its guest stays logged on.
		survivesTwoLosses := s.Nodes > 4 // Three of five nodes still have quorum.
		if survivesTwoLosses && w.chance(50) {
			s.loseMaster(victim, orders)
		}
		s.advance(time.Minute)
		s.await("back by itself", 5*time.Minute, s.fencingProblem)
		s.advance(2 * fence.RequestLifetime) // Any order that is still pending acts within this time.
		if victim.bootCount != boots+2 {     // The end of a boot counts, and so does the start of the next.
			w.violation("next boot", "an order for an earlier boot has switched %s off again", victim.name)
		}
		w.count("slow fencings")
		w.fences.hv.Do(zvmsim.RemoveFault{}) // Without an ID, it removes all faults.
		s.awaitCalm()
	}
}

// loseMaster waits for the next order against the victim, and halts the node that has sent it (the master), before
// or after its logon is owed. earlier is the number of orders so far.
func (s *story) loseMaster(victim *host, earlier int) {
	w := s.w
	if !w.until(time.Minute, func() bool { return len(w.fences.orders) > earlier }) {
		return
	}
	s.advance(w.upTo(30 * time.Second))
	w.host(w.fences.orders[earlier].by.Node).off("it halts")
	w.count("lost masters")
}
