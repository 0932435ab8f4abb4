// Package fencing is the fence domain: when a node fails, exactly one survivor
// fences it, until it is off.
//
// Core is a state machine without I/O that decides for the fence daemon of one node. The daemon (package fenced) joins
// the process group named Group in the cluster engine, such as corosync, and hands every event to Step. It carries out
// the actions that Step returns, and calls Step with a Tick at the time that Next gives:
//
//	core := fencing.New(cfg, group.Self())
//	for _, a := range core.Step(now, fencing.Cluster{Event: ev}) { … }
//
// The core knows no methods and devices. It returns the action Fence, for an attempt with whatever
// cluster.conf has for the node, and gets the event FenceEnded with a Result that is OK only
// if the node is known to be off.
//
// The behaviour is that of fenced(8) of the Red Hat cluster suite, "the original". A failed node is a victim until it
// is fenced. After each change of its members, the domain waits for quorum, then for a message from each member, and
// then fences the victims. Only the master fences: it is the member with the lowest node id among those that have been
// through a whole change. The others take over when it fails. cluster.Replica replicates the members, the victims and
// the history, so that a new master goes on where the old one stopped.
//
// # The parts
//
// events.go has what the core is told, and actions.go what it asks for. state.go is what all nodes know alike, and how
// commands change it. Each part of the core is a type, whose comment states its invariants. It uses only those above
// it; see New. The first two are embedded in all others.
//
//	outbox             outbox.go      the configuration, the time and the actions of the present step
//	link               group.go       the replicated state and its commands; membership.go follows the members,
//	                                  and nodeevent.go reports what happens to nodes, for "haobox why";
//	                                  restart.go counts the progress of another daemon's restart
//	maintenanceKeeper  maintenance.go no fencing in maintenance mode, also after a restart
//	loginGate          login.go       the one budget for wrong passwords that all logins share
//	prover             prove.go       the proof that fencing would work, before it is needed
//	identifier         identity.go    what each node says that it is, and which devices have wrongly called it off
//	relocationTracker  relocation.go  which nodes their hypervisor is moving
//	logons             logon.go       switches on the nodes that fencing has left off
//	earlyFencer        early.go       acts on a hypervisor's report before corosync sees a failure; silence.go asks
//	                                  the hypervisor about a member that misses heartbeats, and timeout.go fences it
//	raceInput          race.go        what decides which side of a split fences first
//	flagKeeper         flag.go        tests the flag guest with which z/VM decides that instead
//	joiner             join.go        unfences this node, joins and leaves the domain
//	rejoiner           rejoin.go      offers to rejoin after a split; the file also has the master's part
//	manualFencing      manual.go      fence_ack_manual and fence_node
//	fencer             fence.go       fences the victims, and retries; also delay.go, permit.go, race.go
//	                                  and startup.go
//	domainLog          log.go         the log lines of the original
//	changeProgress     change.go      waits for quorum and for the others, and picks the master
//	rollCall           takeover.go    goes on without a member whose daemon hangs
//	reporter           status.go      what fence_tool and rgmanager are shown
//	Core               core.go        takes an event and lets the parts act; dispatch.go passes commands on,
//	                                  and incompatible.go handles releases without a common protocol version
//
// The folders below hold the rest of fencing:
//
//	fenced/          the daemon around the core; fenced/fencedhost connects it to a real node
//	method/          which agents run for a node, and what their exit statuses mean
//	fenceexec/       finds fence agents and runs them as processes
//	agentproto/      the Fence Agent API, for our own agents
//	guestwatch/      how a hypervisor reports a guest's end and tries a password
//	ondemand/        the work of fence_check, fence_node and fence_ack_manual
//
// The code that switches a guest off is in applets/fenced/hypervisor. docs/design.md lists the rules that hold.
//
// # Staleness
//
// A node that was frozen or cut off comes back with its old daemon. The domain has declared it failed, so it is a
// victim in the state that it then receives. It does nothing until the master readmits it (rejoin.go). If the master
// cannot, the daemon is "stale", and its node is fenced.
//
// A daemon that has just started announces that with kindNewDaemon, which spares its node the fencing. That is safe
// only if nothing that relies on fencing is left over on the node. The daemon, not the core, has to check that before
// it starts.
//
// Attempts belong to a victim, not to a node: a node that comes back and fails
// again is another victim, and what an attempt at the first one says does not
// count for the second.
//
// # Fence races
//
// If a cluster of two nodes splits, both sides are quorate and would fence each
// other. If z/VM has flag guests for both, those decide (flag.go), and the policy
// only gives one side a head start. Otherwise, with a policy (fence_race in fence_daemon) one side wins and fences at
// once; the other one waits its turn:
//
//	turn = token + off time + the longest delay of a node
//
// The token timeout bounds how much later one side notices the split than the other. The off time (5 s) is the time
// from the decision until the victim is off. If fence_race_delay is set, it replaces the sum of the two. A node's
// delay (fence/@delay) is added before it is fenced, whether or not there is a race.
//
// The policies compare the surviving members of the domain with the failed ones:
//   - With "services", the side wins whose services have the greater total weight, as rgmanager reports it.
//   - With "qdisk", the side wins that has the master of the quorum disk.
//   - With "lowest", the side wins that has the lowest node id. That also decides a tie, and if the input is unknown.
//
// After the first turns, the sides alternate by node id. A side repeats a failed attempt only early in one of its own
// turns, so that the attempt can take effect before the other side's turn.
//
// The input to the policy was replicated before the split. A change of it may have reached only one side, so every
// member confirms each change. A side that lacks a confirmation waits longer than any side that has them all. If one
// side has them all, the other side has the same input, or knows that a change was under way. So the two sides always
// get different ranks:
//
//	rank 0, fences at once:   all confirmed, wins by the policy
//	rank 1, waits one turn:   all confirmed, loses
//	rank 2, waits two turns:  unconfirmed, has the lowest node id
//	rank 3, waits three:      unconfirmed, does not have it
//
// A side that has to wait asks the fence devices for the other side's status, and
// goes ahead if that is off. With more than two nodes quorum decides, so the
// default is "services" for clusters of two and "none" for others.
package fencing
