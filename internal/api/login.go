package api

// LoginUrge says how much a login is wanted.
type LoginUrge uint8

// The urges.
const (
	// UrgeRoutine sends a password that was refused once only with a newer configuration.
	UrgeRoutine LoginUrge = iota
	// UrgeCheck is a person's check. It sends a password until it was refused twice.
	UrgeCheck
	// UrgeInsist is a person who knows that the password is right by now.
	UrgeInsist
)

// LoginVerdict is what a fence device has said of a password.
type LoginVerdict uint8

// The verdicts.
const (
	VerdictUnknown LoginVerdict = iota
	VerdictAccepted
	VerdictRefused
)
