// This file saves the lineage of a cluster: the versions of cluster.conf (File), the keys and the addresses with which
// it has had quorum. A Mark is a summary of that, which nodes exchange. It lets a node that was away, or was restored
// from a snapshot, find out that it is out of date.

package lineage

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
)

const (
	// Path holds the Record. Only root can read it.
	Path = "/var/lib/haobox/lineage"
	// maxEndpoints bounds Record.Endpoints. Our choice: twice the nodes of the largest cluster.
	maxEndpoints = 64
)

// Record is what a node knows about the past of its cluster. All lists have the oldest entry first.
type Record struct {
	Cluster   string     `json:"cluster"`
	History   []File     `json:"history"`
	Keys      []Key      `json:"keys"`
	Endpoints []Endpoint `json:"endpoints"`
	// Evidence is nil unless this node has seen that it is out of date.
	Evidence *Evidence `json:"evidence,omitempty"`
}

// Key is what the record keeps of one of corosync's keys: two values that are derived from it, and not the key itself.
// They are enough to answer a node that still uses that key, and to tell it that the key has been replaced.
type Key struct {
	// Packet encrypts the answer, and Proof shows that it comes from the cluster.
	Packet [sha256.Size]byte `json:"packet"`
	Proof  [sha256.Size]byte `json:"proof"`
}

// ID identifies the key. Its lowest bit is set, because 0 means unknown.
func (k Key) ID() KeyID {
	sum := sha256.Sum256(k.Packet[:])
	return KeyID(binary.BigEndian.Uint32(sum[:]) | 1)
}

// Endpoint is where a node has listened, and would listen again if it were restored from a snapshot.
type Endpoint struct {
	Host string `json:"host"`
	Port int    `json:"port"`
	// Knows are the hosts in the oldest cluster.conf that the node had at that endpoint. It would ask those.
	Knows []string `json:"knows"`
}

// Evidence is a mark that has shown this node to be outdated. It keeps the node out of the cluster for as long as Mark
// supersedes the node's own, even if its source no longer answers.
type Evidence struct {
	Mark   Mark           `json:"mark"`
	Reason stayout.Reason `json:"reason"`
	// Tie is true if the histories have diverged, and neither side had quorum. A majority of the nodes settles that.
	Tie bool `json:"tie,omitempty"`
}

// FileOf identifies a configuration. Comments and layout do not count. The sum is never 0, which means unknown.
func FileOf(conf *config.Config) File {
	return File{uint32(conf.Version), crc32.ChecksumIEEE([]byte(confchange.Sum(conf))) | 1}
}

// NodesOf returns a checksum of the ids, names and addresses of the nodes. It is never 0.
func NodesOf(conf *config.Config) uint32 {
	var nodes []string
	for _, n := range conf.Nodes {
		nodes = append(nodes, fmt.Sprintf("%d %q %q", n.ID, n.Name, n.Host()))
	}
	slices.Sort(nodes)
	return crc32.ChecksumIEEE(fmt.Append(nil, nodes)) | 1
}

// Mark returns the mark of a node that has this record, and uses a file and a key.
func (r *Record) Mark(file File, key Key) Mark {
	m := Mark{File: file, Key: key.ID(), History: r.History}
	for _, k := range r.Retired(key) {
		m.Retired = append(m.Retired, k.ID())
	}
	return m
}

// Retired returns the keys that the cluster has replaced, except the one in use. The last of r.Keys is never among
// them, even if this node uses another key: that one has not had quorum yet, and may just be damaged.
func (r *Record) Retired(inUse Key) []Key {
	return without(r.Keys[:max(len(r.Keys)-1, 0)], inUse)
}

// Add notes that the cluster has quorum with a configuration and a key. port is where its nodes listen.
func (r *Record) Add(conf *config.Config, key Key, port int) {
	file, hosts := FileOf(conf), hostsOf(conf)
	news := Record{History: []File{file}, Keys: []Key{key}}
	for _, host := range hosts {
		news.Endpoints = append(news.Endpoints, Endpoint{host, port, hosts})
	}
	r.Inherit(file, news)
}

// Inherit merges the record of another node into r. file is the cluster.conf that both use. Files with a higher
// version are dropped from the history.
func (r *Record) Inherit(file File, other Record) {
	inOther := func(f File) bool { return slices.Contains(other.History, f) }
	history := slices.DeleteFunc(slices.Clone(r.History), inOther)
	history = slices.DeleteFunc(append(history, other.History...), func(f File) bool {
		return f.Version > file.Version
	})
	slices.SortStableFunc(history, func(a, b File) int { return cmp.Compare(a.Version, b.Version) })
	for _, k := range other.Keys {
		r.Keys = append(without(r.Keys, k), k) // A known key moves to the end.
	}
	for _, e := range other.Endpoints {
		if !slices.ContainsFunc(r.Endpoints, func(o Endpoint) bool { return o.Host == e.Host && o.Port == e.Port }) {
			r.Endpoints = append(r.Endpoints, e)
		}
	}
	r.History = newest(history, maxHistory)
	r.Keys = newest(r.Keys, maxRetired+1) // The last key is not retired.
	r.Endpoints = newest(r.Endpoints, maxEndpoints)
}

// Stranded returns the former endpoints from which a node could not find the cluster of conf by itself, because it
// would ask another port, or only nodes that have left.
func (r *Record) Stranded(conf *config.Config, port int) []Endpoint {
	hosts := hostsOf(conf)
	return slices.DeleteFunc(slices.Clone(r.Endpoints), func(e Endpoint) bool {
		return e.Port == port && slices.ContainsFunc(e.Knows, func(h string) bool { return slices.Contains(hosts, h) })
	})
}

func hostsOf(conf *config.Config) (hosts []string) {
	for _, n := range conf.Nodes {
		hosts = append(hosts, n.Host())
	}
	return hosts
}

func without(keys []Key, key Key) []Key {
	return slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return k.Packet == key.Packet })
}

func newest[T any](list []T, most int) []T { return list[max(len(list)-most, 0):] }

// Encode returns a line with a checksum, and a line of JSON.
func (r *Record) Encode() []byte {
	text, _ := json.Marshal(r) // It has only texts and numbers.
	return fmt.Appendf(nil, "%08x\n%s\n", crc32.ChecksumIEEE(text), text)
}

// Parse reads what Encode has written. The record is empty if the text is damaged, or of another cluster.
func Parse(text []byte, cluster string) (r Record) {
	sum, text, _ := bytes.Cut(bytes.TrimSpace(text), []byte("\n"))
	intact := string(sum) == fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) && json.Unmarshal(text, &r) == nil
	if !intact || r.Cluster != cluster {
		return Record{Cluster: cluster}
	}
	return r
}

// Load returns this node's record of a cluster. It is empty if there is none.
func Load(files platform.FS, cluster string) Record {
	text, _ := files.ReadFile(Path) // What cannot be read is unknown.
	return Parse(text, cluster)
}

// Update changes this node's record, and writes it if it differs then. It returns the result even with an error.
func Update(files platform.FS, cluster string, change func(*Record)) (Record, error) {
	r := Load(files, cluster)
	before := r.Encode()
	change(&r)
	after := r.Encode()
	if bytes.Equal(before, after) {
		return r, nil
	}
	err := statefile.File{Path: Path, Mode: statefile.Private}.Write(files, after)
	if err != nil {
		return r, fmt.Errorf("save the configuration history: %w", err)
	}
	return r, nil
}
