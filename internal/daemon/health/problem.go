package health

import "time"

// Kind is the class of a problem, in small letters with hyphens: "node-offline". Programs
// select by it, so a kind keeps its name.
type Kind string

// Problem is something that is not as it should be. Kind and Object identify it.
type Problem struct {
	Level Level `json:"level"`
	Kind  Kind  `json:"kind,omitempty"`
	// Object is the node, service or device that has the problem. It is empty for the whole cluster.
	Object string `json:"object,omitempty"`
	// Since is when the problem began. It is zero if nobody knows.
	Since time.Time `json:"since,omitzero"`
	// Text says what is wrong, in one line.
	Text string `json:"text"`
	// Remedy says what ends the problem, with the command in quotes. It is empty if the problem passes by itself.
	Remedy string `json:"remedy,omitempty"`
}

func (p *Page) add(x Problem) { p.Problems = append(p.Problems, x) }
