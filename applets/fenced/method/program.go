package method

import "time"

// Program starts a fence agent, and returns without waiting for it. The agent runs for no longer than its Limit.
// Program reports the result by calling ended later, never before it has returned itself. kill ends the agent early,
// and its result is then no longer wanted.
type Program func(agent Start, ended func(Ended)) (kill func())

// Go drives a run by callbacks, for an event loop that must not block. actions are those that New has returned. Go
// starts one agent after the other with program, and calls done with the result. If there is no agent to run, that
// happens before Go returns. kill ends the run, and done is then not called.
//
// There is no lock, so kill and the callbacks of program must all run in the caller's loop.
func (r *Run) Go(now func() time.Time, actions []Action, program Program, done func(Done)) (kill func()) {
	// end kills the newest agent. A run yields one action at a time, so no other agent can be running.
	killed, end := false, func() {}
	var do func([]Action)
	do = func(actions []Action) {
		for _, a := range actions {
			switch a := a.(type) {
			case Done:
				done(a)
			case Start:
				end = program(a, func(e Ended) {
					if !killed {
						e.ID = a.ID // Step ignores an end without the ID of its Start, and program need not set it.
						do(r.Step(now(), e))
					}
				})
			}
		}
	}
	do(actions)
	return func() {
		killed = true
		end()
	}
}
