package agentproto

// TicketVariable is the environment variable in which fenced names the attempt that an agent belongs to.
const TicketVariable = "HAOBOX_FENCE_TICKET"

// These are the options by which fenced tells an agent that the other node of a pair may be fencing this one.
const (
	// RaceGuest is this node's own guest.
	RaceGuest = "race_guest"
	// RaceFlags says that flag guests decide the race.
	RaceFlags = "race_flags"
	// RaceYields says whether this node gives way in a tie. Without it, the guests' names decide.
	RaceYields = "race_yields"
	// TestFlag turns the action status into a test of this node's flag guest. "Off" says that there is none.
	TestFlag = "test_flag"
)
