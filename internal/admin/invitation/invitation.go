// Package invitation lets a new node join a cluster once, without a password. A node of the cluster calls Invite,
// and runs a Server while an invitation is open. A person takes the token to the new machine, which calls Join.
// The records of the invitations are among ricci's trusts. See docs/adr/0086 and 0120.
//
// The Server is root's. It never touches the network: Listen does that, in a process without rights.
//
// A join is one connection with TLS, and the token names the server's certificate. Each side sends lines of JSON:
//
//	new node                      inviting node
//	token and claim            →  ← cluster.conf and the secrets, so that the node can try its fencing
//	entry                      →  ← all files, with the key, once the entry is in force
//	"started" or "gave up"     →  ← whether it can fence the node; or it takes the entry out again
package invitation

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/haobox/haobox/internal/admin/setup"
)

// Port is the TCP port of a Server: the one after ricci's.
const Port = 11112

const (
	// maxRequest and maxAnswer bound a line in bytes. Our choice: an answer has a cluster.conf in base64.
	maxRequest, maxAnswer = 32 << 10, 32 << 20
	// greetLimit bounds the connection, the handshake and the secret. Our choice.
	greetLimit = 10 * time.Second
	// talkLimit bounds the wait for each later line. Our choice: the other side may run fence agents, start the
	// cluster, or let another node join first.
	talkLimit = 5 * time.Minute
)

// request is a line of the new node.
type request struct {
	// Secret and Claim are in the first line. See truststore.Visitor.
	Secret string `json:"secret,omitempty"`
	Claim  string `json:"claim,omitempty"`
	// OnlyClaim says that the node wants nothing yet.
	OnlyClaim bool `json:"only_claim,omitempty"`
	// Entry has only the name if the node is in cluster.conf already, and Known is true.
	Entry *setup.Entry `json:"entry,omitempty"`
	Known bool         `json:"known,omitempty"`
	// NoStart says that the node only wants its files.
	NoStart bool `json:"no_start,omitempty"`
	// Started says that the node has quorum. GaveUp says that it has stopped, and has removed its files.
	Started bool `json:"started,omitempty"`
	GaveUp  bool `json:"gave_up,omitempty"`
}

// answer is a line of the inviting node.
type answer struct {
	// Progress is a line for the person who waits. Another answer follows.
	Progress string `json:"progress,omitempty"`
	Error    string `json:"error,omitempty"`
	// From are the addresses from which a refused token would be taken.
	From []string `json:"from,omitempty"`
	// Inviter is the node that answers, and Node the one that is invited, or "" for any.
	Inviter string       `json:"inviter,omitempty"`
	Node    string       `json:"node,omitempty"`
	Files   *setup.Files `json:"files,omitempty"`
}

// wire is a connection that carries lines of JSON.
type wire struct {
	net.Conn
	lines *bufio.Scanner
}

func newWire(conn net.Conn, most int) wire {
	lines := bufio.NewScanner(conn)
	lines.Buffer(nil, most)
	return wire{conn, lines}
}

func (w wire) send(v any, limit time.Duration) error {
	_ = w.SetDeadline(time.Now().Add(limit)) // If the connection is closed, the next line says so.
	return json.NewEncoder(w).Encode(v)
}

func (w wire) receive(v any, limit time.Duration) error {
	_ = w.SetDeadline(time.Now().Add(limit)) // If the connection is closed, the next line says so.
	if !w.lines.Scan() {
		return cmp.Or(w.lines.Err(), io.ErrUnexpectedEOF)
	}
	return json.Unmarshal(w.lines.Bytes(), v)
}

// relay passes all further lines on, and closes the other connection after the last.
func (w wire) relay(to net.Conn) {
	defer to.Close()
	_ = w.SetReadDeadline(time.Time{}) // The Server has the limits.
	for w.lines.Scan() {
		_ = to.SetWriteDeadline(time.Now().Add(talkLimit))
		if _, err := fmt.Fprintf(to, "%s\n", w.lines.Bytes()); err != nil {
			return
		}
	}
}
