// This file has the types with which fenced rations logins to fence devices. z/VM and the HMC lock an account after a
// few wrong passwords, and then no node can be fenced. So whoever wants to send a password first asks fenced for a
// "turn", and reports afterwards whether the device has accepted the password. All nodes learn of a refusal. The
// "urge" of a login decides whether it waits for its turn, and whether it may try a refused password again.

package api

// LoginUrge says how much a login is wanted.
type LoginUrge uint8

// The urges. UrgeProbe, UrgeReport and UrgeFence do not wait for the cluster's turn.
const (
	// UrgeRoutine sends a password that was refused once only with a newer configuration.
	UrgeRoutine LoginUrge = iota
	// UrgeCheck is a person's check. It sends a password until it was refused twice.
	UrgeCheck
	// UrgeInsist is the check of a person who knows that the password is right by now.
	UrgeInsist
	// UrgeProbe is a question about a silent node, while the ring stands still. It never sends a refused password,
	// and waits for the other probes of its node.
	UrgeProbe
	// UrgeReport is UrgeProbe for a node that was reported as failed. It waits for nothing.
	UrgeReport
	// UrgeFence is a login that services wait for. Only the refusals of its own servers hold it back.
	UrgeFence
	// UrgeGuess is UrgeRoutine for an agent whose refusals are only guessed. It gets the second try after a pause.
	UrgeGuess
)

// LoginVerdict is what a fence device has said of a password.
type LoginVerdict uint8

// The verdicts.
const (
	VerdictUnknown LoginVerdict = iota
	VerdictAccepted
	VerdictRefused
)

// LoginRequest is the body of POST /v1/login. It asks for the turn to send a password to a fence
// device: logins take turns in the whole cluster, so that a wrong password cannot lock the account.
type LoginRequest struct {
	// Password is a fingerprint of a user and a password. It does not reveal the password.
	Password string    `json:"password"`
	Urge     LoginUrge `json:"urge"`
	// Servers are the addresses that get the password, or "" if they are not known.
	Servers string `json:"servers,omitempty"`
}

// LoginTurn is the answer to a LoginRequest.
type LoginTurn struct {
	// ID identifies the turn on this node.
	ID int `json:"id"`
	// OK grants the turn. Without it, the password was refused before and must not be sent.
	OK bool `json:"ok"`
}

// LoginResult is the body of POST /v1/login-ended.
type LoginResult struct {
	// ID is that of the LoginTurn, or 0 for a login that had no turn.
	ID int `json:"id"`
	// Password and Servers are as in LoginRequest.
	Password string       `json:"password"`
	Servers  string       `json:"servers,omitempty"`
	Verdict  LoginVerdict `json:"verdict"`
}
