package state

import "github.com/haobox/haobox/applets/rgmanager/record"

// State is the replicated state machine. All members that have applied the same messages have equal states. Other
// packages read it, and change it only through Apply. It is not safe for concurrent use.
//
// State itself only passes each message on to one of its parts. A part has a field for each other part that it uses,
// and New shows all of these dependencies.
type State struct {
	// Journal collects the effects of a message, such as log lines and replies. It embeds the Store, which holds the
	// replicated data: the nodes, the settings, and a Record for each service.
	*Journal

	// Other packages ask these parts questions.

	Attributes   *Attributes
	Pairs        *Pairs
	Promotion    *Promotion
	Clones       *Clones
	Constraints  *Constraints
	Placer       *Placer
	Failures     *Failures
	Successors   *Successors
	HealthChecks *HealthChecks

	// These parts only act on messages.

	lifecycle  *lifecycle
	refresher  *refresher
	evaluator  *evaluator
	overrides  *overrides
	membership *membership
	requests   *requests

	// Decoded, in a simulation, has messages that other members have decoded already. It is not replicated.
	Decoded *DecodeCache

	// newest is the newest version of the protocol that this process knows. It is not replicated.
	newest uint8
	// settled says that settle, which carries out the consequences of a message, has left nothing to do. The flag only
	// saves work, and is false after a snapshot was restored. So one member may call settle where another does not,
	// and that extra call must change nothing.
	settled bool
}

// New returns the state of a cluster of which nothing is known. newest is the newest version of the protocol that
// the process knows: Version, or an older one in tests.
func New(newest uint8) *State {
	store := &Store{Policy: &Policy{}, Records: map[string]*Record{}, Version: Version}
	j := &Journal{Store: store}
	s := &State{Journal: j, newest: newest}

	// Each part uses only parts that come before it.
	s.Attributes = &Attributes{Journal: j}
	s.Pairs = &Pairs{j, s.Attributes}
	s.Promotion = &Promotion{j, s.Attributes, s.Pairs}
	s.Clones = &Clones{store}
	s.Constraints = &Constraints{store, s.Attributes, s.Pairs, s.Promotion, s.Clones}
	s.Placer = &Placer{store, s.Pairs, s.Promotion, s.Clones, s.Constraints}
	s.Failures = &Failures{j}
	notifier, scripts := &notifier{j, s.Constraints, s.Placer}, &eventScripts{Journal: j}
	s.lifecycle = &lifecycle{j, s.Constraints, s.Placer, s.Failures, notifier, scripts}
	s.HealthChecks = &HealthChecks{j, s.Placer, s.Failures, s.lifecycle}
	s.Successors = &Successors{j, s.Placer, s.lifecycle}
	s.refresher = &refresher{j, s.Promotion, s.Clones, s.lifecycle}
	s.evaluator = &evaluator{j, s.Promotion, s.Clones, s.Constraints, s.Placer, scripts, s.lifecycle, s.refresher}
	s.overrides = &overrides{j, s.Pairs, s.lifecycle, s.refresher, s.evaluator}
	s.membership = &membership{
		j, s.Attributes, s.Pairs, notifier, s.lifecycle, s.Successors, s.evaluator, s.overrides,
	}
	s.requests = &requests{
		j, s.Attributes, s.Promotion, s.Clones, s.Constraints, s.Placer, s.lifecycle, s.Successors, s.refresher,
		s.overrides, s.membership,
	}

	// These three callbacks are the only exceptions: each lets an earlier part call a later one.
	j.onUpdate = s.Pairs.followOwner
	s.Attributes.observe = s.evaluator.observeAttribute
	scripts.serve = func(q Request) { s.requests.request(record.Requester{}, q) }
	return s
}
