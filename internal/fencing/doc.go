// Package fencing is the fence domain: when a node fails, exactly one survivor
// fences it, until it is off.
//
// Core decides for the fence daemon of one node. The daemon, in package fenced
// below, joins the group Group of the cluster engine, watches the engine, and hands
// every event to Step; it carries out the actions and calls Step with a Tick at the
// time that Next gives:
//
//	core := fencing.New(cfg, group.Self())
//	for _, a := range core.Step(now, fencing.Cluster{Event: ev}) { … }
//
// The core knows no methods and devices. It returns the action Fence, for an attempt with whatever
// cluster.conf has for the node, and gets the event FenceEnded with a Result that is OK only
// if the node is known to be off.
//
// The behaviour is that of fenced(8) of the cluster suite: the newest change of
// the domain goes through the states quorum, messages and fencing; the lowest
// member that has been through a whole change is the master and fences; the
// others defer to it and take over when it fails. What the domain knows (its
// members, victims, history) is replicated by package cluster's Replica, so that
// a new master goes on where the old one was.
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
//	earlyFencer        early.go       acts on a hypervisor's report before corosync sees a failure; silence.go asks
//	                                  the hypervisor about a member that misses heartbeats
//	raceInput          race.go        what decides which side of a split fences first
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
// The code that switches a guest off is in internal/hypervisor. docs/rules/fencing.md lists the rules that hold.
//
// # Staleness
//
// A node that was frozen or cut off comes back with its daemon. The domain
// declared it failed, so it is a victim in the state it then receives; it does
// nothing until the master readmits it (rejoin.go). If that cannot be, it is stale,
// and is fenced. A daemon that was restarted, and therefore sends kindNewDaemon,
// ends its node's time as a victim by itself. A daemon must not start on
// a node where something still runs that relies on fencing; to find that out is
// the work of the daemon.
//
// Attempts belong to a victim, not to a node: a node that comes back and fails
// again is another victim, and what an attempt at the first one says does not
// count for the second.
//
// # Fence races
//
// If a cluster of two nodes splits, both sides are quorate and would fence each
// other. With a policy (fence_race in fence_daemon) one side wins and fences at
// once; the other one waits its turn:
//
//	turn = token + off time + the longest delay of a node
//
// token bounds how much later than the other one side notices the split; the off
// time (5 s) is what it takes from the decision until the victim is off. With
// fence_race_delay set, that stands for token + off time. A node's delay
// (fence/@delay) is added before it is fenced, race or not.
//
// The policies compare the members of the domain that stay with those that
// failed: "services" by the sum of the weights of the services they run, as
// rgmanager says; "qdisk" by where the master of the quorum disk is; "lowest" by
// the lowest node id, which also decides all that is a tie or not known. A failed
// attempt or order is repeated in the first half of the own turns only, which
// alternate with those of the other side by node id.
//
// What decides was replicated before the split. As a change of it can have
// reached one side only, every member confirms it: while confirmations are
// missing, a side waits two or three turns (by node id) and not none or one. If
// one side has all confirmations, then the other one has the same input, or
// knows that it is in the middle of a change: both sides' ranks always differ.
//
//	rank 0, fences at once:   all confirmed, wins by the policy
//	rank 1, waits one turn:   all confirmed, loses
//	rank 2, waits two turns:  unconfirmed, has the lower node
//	rank 3, waits three:      unconfirmed, has not
//
// A side that has to wait asks the fence devices for the other side's status, and
// goes ahead if that is off. With more than two nodes quorum decides, so the
// default is "services" for clusters of two and "none" for others.
package fencing
