// This file has the types with which fenced rations logins to fence devices. z/VM and the HMC lock an account after a
// few wrong passwords, and then no node can be fenced. So whoever wants to send a password first asks fenced for a
// "turn", and reports afterwards whether the device has accepted the password. All nodes learn of a refusal. The
// "urge" of a login decides whether it waits for its turn, and whether it may try a refused password again.

package api

// LoginUrge says how urgent a login is, and so which rules limit it.
type LoginUrge uint8

// The urges. UrgeProbe, UrgeReport and UrgeFence do not wait for the cluster's turn.
const (
	// UrgeRoutine is a background login. After one refusal, it tries the password again only if the configuration has
	// changed since. After two, it does not.
	UrgeRoutine LoginUrge = iota
	// UrgeCheck is a check that a person has asked for. It may send a password until that has been refused twice.
	UrgeCheck
	// UrgeInsist is a check by a person who knows that the password is correct. It ignores earlier refusals.
	UrgeInsist
	// UrgeProbe asks whether a silent node has power. The cluster delivers no messages meanwhile, so it cannot hand
	// out turns. A probe never sends a refused password, and each node runs only one probe at a time.
	UrgeProbe
	// UrgeReport is like UrgeProbe, for a node that has been reported as failed. It does not wait for other probes.
	UrgeReport
	// UrgeFence is a login to fence a node, so services are waiting for it. It is held back only if the servers in
	// LoginRequest.Servers may have refused the password. Refusals by other servers do not count.
	UrgeFence
	// UrgeGuess is like UrgeRoutine, for a third-party agent. Such an agent does not say why it has failed, so a
	// refusal is only a guess. The second try is therefore also allowed after a pause.
	UrgeGuess
)

// GuessedServers is LoginRequest.Servers for the fencing by a third-party agent, whose refusals are only guesses.
const GuessedServers = "?"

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
