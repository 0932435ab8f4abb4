// This file has the types with which the nodes find out whether an application is installed alike on all of them. An
// inventory lists the files, accounts and packages of one service on one node. To keep messages small, the items are
// divided into buckets by their names. A node sends a hash of each bucket, and lists the items only of the buckets
// that differ. The hashes of files are made with a key, so that nobody can test a guess of a file's content.

package api

import (
	"strings"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
)

// Inventories is what a node tells the others about its applications, so that they can be compared.
// A value is never changed, only replaced.
type Inventories struct {
	// Digest changes whenever Services do. It is "" if there are none.
	Digest string `cbor:"1,keyasint,omitempty"`
	// Services are sorted by name.
	Services []Inventory `cbor:"2,keyasint,omitempty"`
}

// Inventory describes the application of one service on one node.
type Inventory struct {
	// Service is the full name of the service in cluster.conf.
	Service string `json:"service" cbor:"1,keyasint,omitempty"`
	// Uses names the units, accounts and files that this node has found the application to use, such as
	// "user:www-data". The other nodes include them in their own inventories.
	Uses []string `json:"uses,omitempty" cbor:"2,keyasint,omitempty"`
	// Running says that the application is running on this node.
	Running bool `json:"running,omitempty" cbor:"3,keyasint,omitempty"`
	// DataOwners are those accounts of the application that own files on the service's file systems.
	DataOwners []InventoryItem `json:"data_owners,omitempty" cbor:"4,keyasint,omitempty"`
	// Scope is a hash of the key and of what was examined. Only inventories with the same scope can be compared.
	Scope string `json:"-" cbor:"5,keyasint,omitempty"`
	// Sums has a hash for each of the buckets into which the items are divided by their names.
	Sums []byte `json:"-" cbor:"6,keyasint,omitempty"`
	// Listed has one bit for each bucket whose items are in Items.
	Listed uint16 `json:"-" cbor:"7,keyasint,omitempty"`
	// Items are sorted by name.
	Items []InventoryItem `json:"-" cbor:"8,keyasint,omitempty"`
	// Truncated says that the node's report had no room for the buckets that differ.
	Truncated bool `json:"-" cbor:"9,keyasint,omitempty"`
}

// InventoryItem is a file, an account or a package that exists on a node.
type InventoryItem struct {
	// Name is an absolute path, "user:NAME", "group:NAME" or "package:NAME".
	Name string `json:"name" cbor:"1,keyasint,omitempty"`
	// Value is the keyed hash of a file, the ID of an account, or the version of a package.
	Value string `json:"value" cbor:"2,keyasint,omitempty"`
	// Access is a keyed hash of a file's mode, owner and group.
	Access string `json:"-" cbor:"3,keyasint,omitempty"`
	// Revision changes when a file is changed. It is not compared, and depends on neither the content nor the key.
	Revision string `json:"-" cbor:"4,keyasint,omitempty"`
}

// DescribeDifferences says that a service has some Service.Differences, and what to do about them.
func DescribeDifferences(service string, differences []string) (text, remedy string) {
	name := strings.TrimPrefix(service, "service:")
	return name + " is not the same on all nodes: " + phrase.Clauses(differences),
		`make the nodes match, or run "haobox service set ` + shell.Word(name) + ` --accept-differences"`
}
