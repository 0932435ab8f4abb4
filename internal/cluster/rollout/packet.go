// This file has the packets with which a node that starts finds out which cluster.conf the cluster uses, and the
// choice among the answers. All packets have one size, and are encrypted with a key made from corosync's.

package rollout

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
)

const (
	// PacketSize is the size of every packet: questions are as long as answers,
	// so that nobody can use a node to flood others. It fits into the MTU of
	// 1492 bytes that OSA cards use.
	PacketSize = 1400
	// chunkSize is how much of a file is in one answer.
	chunkSize = 640
	// MaxFile is the largest file that is fetched.
	MaxFile = 8 << 20

	// packetFormat is the version of the packets; others are ignored.
	packetFormat = 1
)

// JoinState is a node's progress in joining the cluster.
type JoinState int

const (
	// Starting means that the node's corosync is not running yet.
	Starting JoinState = iota
	// Waiting means that the node's corosync runs without quorum.
	Waiting
	// Quorate means that the node is a member, so that its configuration is the cluster's.
	Quorate
)

// Packet is a question or an answer. Both say who sends it and what it has.
type Packet struct {
	Format int `json:"f"`
	// ID is chosen at random by who asks; the answer repeats it.
	ID     uint64 `json:"id"`
	Answer bool   `json:"a,omitempty"`

	Node      string    `json:"n"`
	Version   int       `json:"v"` // config_version
	State     JoinState `json:"s"`
	BigEndian bool      `json:"be,omitempty"`
	// Crypto is how its corosync protects what it sends.
	Crypto corosyncconf.Crypto `json:"c"`
	// Sum tells files of one version apart; see Keys.Sum. Only answers without a part of the file have it.
	Sum []byte `json:"h,omitempty"`

	// Proof asks for the file from Offset on; see Keys.
	Proof  []byte `json:"p,omitempty"`
	Offset int    `json:"o,omitempty"`
	// Size is that of the whole file, Data a part of it, encrypted.
	Size int    `json:"l,omitempty"`
	Data []byte `json:"d,omitempty"`
}

// Key encrypts packets or files.
type Key [sha256.Size]byte

func (k Key) aead() cipher.AEAD {
	b, err := aes.NewCipher(k[:])
	if err != nil {
		panic(err) // the length is right
	}
	a, err := cipher.NewGCMWithRandomNonce(b)
	if err != nil {
		panic(err)
	}
	return a
}

// Keys holds the keys that a node needs to ask and answer.
type Keys struct {
	Packet Key
	// Files has one key that lets others read cluster.conf. Where corosync's own
	// key is not secret, there is one for each password in the file instead: who
	// asks must know one of them, and learns no other password otherwise.
	Files []Key
	// noTransfer says that the file's passwords have become named secrets, and that no key has taken
	// their place. Anybody could make Files then, so the file is neither given nor taken.
	noTransfer bool
}

// unknownKey returns a key that nobody has. A node that has lost its own must not fall back to the public one.
func unknownKey() []byte { return []byte(rand.Text()) }

// NewKeys makes the keys of a node. secret says that corosync's key is one.
func NewKeys(corosync []byte, secret bool, conf *config.Config) Keys {
	k := Keys{Packet: localnode.DeriveKey(corosync)}
	if !secret {
		for _, p := range localnode.PasswordKeys(k.Packet, conf) {
			k.Files = append(k.Files, p)
		}
	}
	if len(k.Files) == 0 {
		k.Files = []Key{k.Packet}
		k.noTransfer = !secret && len(conf.NamedSecrets()) > 0
	}
	return k
}

// prove shows that who asks has the key k, without showing k.
func (k Key) prove(id uint64) []byte {
	mac := hmac.New(sha256.New, k[:])
	mac.Write(binary.BigEndian.AppendUint64([]byte("may read"), id))
	return mac.Sum(nil)[:16]
}

// Sum is a checksum of a file. Who does not know the keys learns nothing from it,
// and cannot try passwords with it faster than with a packet.
func (k Keys) Sum(file []byte) []byte {
	mac := hmac.New(sha256.New, k.Files[0][:])
	mac.Write(file)
	return mac.Sum(nil)[:16]
}

// Seal makes the packet of a message.
func (k Keys) Seal(m Packet) []byte {
	m.Format = packetFormat
	b, _ := json.Marshal(m) // cannot fail: numbers, strings and bytes
	a := k.Packet.aead()
	if room := PacketSize - a.Overhead() - len(b); room > 0 {
		b = append(b, slices.Repeat([]byte{' '}, room)...)
	}
	return a.Seal(nil, nil, b, nil)
}

// Open returns false for anything that is not a packet of this cluster.
func (k Keys) Open(packet []byte) (m Packet, ok bool) {
	if len(packet) != PacketSize {
		return Packet{}, false
	}
	b, err := k.Packet.aead().Open(nil, nil, packet, nil)
	if err != nil {
		return Packet{}, false
	}
	return decodePacket(b)
}

func decodePacket(b []byte) (m Packet, ok bool) {
	if json.Unmarshal(b, &m) != nil || m.Format != packetFormat || m.Version < 0 || m.Offset < 0 || m.Size < 0 ||
		m.Size > MaxFile || len(m.Node) > 255 {
		return Packet{}, false
	}
	return m, true
}

// Ask is the question for a part of the file, with the i-th key.
func (k Keys) Ask(m Packet, i, offset int) Packet {
	m.Answer, m.Proof, m.Offset = false, k.Files[i].prove(m.ID), offset
	return m
}

// Reply makes the answer to q of own, what the node says of itself, and file.
func (k Keys) Reply(q, own Packet, file []byte) Packet {
	own.Answer, own.ID = true, q.ID
	if q.Proof == nil {
		own.Sum = k.Sum(file)
	}
	if q.Proof == nil || k.noTransfer || q.Offset > len(file) || len(file) > MaxFile {
		return own
	}
	for _, f := range k.Files {
		if hmac.Equal(f.prove(q.ID), q.Proof) {
			part := file[q.Offset:min(len(file), q.Offset+chunkSize)]
			own.Offset, own.Size, own.Data = q.Offset, len(file), f.aead().Seal(nil, nil, part, nil)
			break
		}
	}
	return own
}

// Part decrypts what an answer has of the file.
func (k Keys) Part(m Packet, i int) (part []byte, ok bool) {
	part, err := k.Files[i].aead().Open(nil, nil, m.Data, nil)
	return part, err == nil && !k.noTransfer && m.Offset+len(part) <= m.Size
}

// Choose returns the answer whose configuration this node should adopt, if any. A
// quorate member wins even over a newer local file, which was never activated.
// Otherwise the highest version wins. final reports that all nodes agree or that
// the running cluster has answered.
func Choose(own Packet, peers int, answers map[string]Packet) (m Packet, other, final bool) {
	same := len(answers) >= peers
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		a := answers[name]
		same = same && a.Version == own.Version
		switch {
		case a.State == Quorate && (m.State != Quorate || a.Version > m.Version),
			m.State != Quorate && a.Version > max(own.Version, m.Version):
			m = a
		}
	}
	return m, m.Node != "" && m.Version != own.Version, m.State == Quorate || same
}
