// Package state is what all nodes decide alike about services: which node runs each, and what follows a failure or
// a request. Behavior and words are those of rgmanager 3.2 (rgmanager(8), clusvcadm(8)) unless docs/design.md
// says otherwise.
//
// State is a replicated state machine. Every member applies the same messages in the same order, and comes to the
// same decisions. So nothing is locked or raced for. The package has no clock, no I/O and no notion of "this node";
// package executor has that, and package scheduler chooses the nodes.
//
//	s := state.New(state.Version)
//	m := state.RequestMsg{ID: 1, Request: state.Relocate{Service: "service:web"}}
//	_, err := s.Apply(from, view, m.Encode(stamp))
//	effects := s.TakeEffects() // log lines, replies and changes
//	task := s.Records["service:web"].Task // what its owner has to do now
//
// Other packages use four things:
//
//   - The messages (message.go) and the requests among them (request.go). They are the only input.
//   - Apply and TakeEffects, and Snapshot, Restore, Checksum and WithVersion for the replication.
//   - The fields of Store, Record (package record), Node (node.go) and Policy, and the exported parts of State, which
//     answer questions about them. Only Apply changes those fields.
//   - Forecast, which plays an event on a copy of the state for "haobox plan".
//
// A service has one owner. It gets another one only when the owner has reported the stop, has joined again without
// the service, or is known to be off. A stop that has failed leaves the service failed, until a person or the fencing
// of that node resolves it.
//
// # The parts
//
// Each part is a type, whose comment states its invariants. It uses only those above it; see New.
//
//	Store         store.go       the tables of nodes, records and settings
//	Journal       journal.go     log lines, replies, changes and decisions
//	Attributes    attribute.go   node attributes; dampen.go delays their changes
//	Pairs         pair.go        the synchronous standby; data.go compares positions, health.go takes checks
//	Promotion     promotion.go   which instance is promotable
//	Clones        clone.go       how many instances run
//	Constraints   constraint.go  location, colocation and ordering; relations.go reads them from cluster.conf
//	Placer        place.go       where a service runs; obstacle.go says why it does not start
//	Failures      failure.go     the limits of fail counts, and back-off
//	notifier      notice.go      what OCF agents hear of other instances
//	eventScripts  central.go     the event scripts of central processing
//	lifecycle     lifecycle.go   the tasks of one service; start.go, recovery.go, subtree.go and probe.go
//	HealthChecks  healthcheck.go whether a service serves, and the remedies if it does not
//	Successors    successor.go   who may take a service over before corosync notices a failure
//	refresher     refresh.go     probes on all nodes after maintenance; verdict.go decides on the answers
//	evaluator     evaluate.go    starts, moves and stops services when their surroundings change; see reconfigure.go
//	overrides     override.go    standby, freeze and maintenance mode; settings.go makes them last
//	membership    membership.go  a node joins, fails, leaves or is off
//	requests      serve.go       an administrator or an event script asks for something
//	State         apply.go       passes each message on, and settles the consequences; rename.go follows renames
package state
