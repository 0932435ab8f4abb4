// Package rollout is how a cluster.conf reaches all nodes and comes into force. Every command and daemon that
// does a part of that calls this package; see docs/adr/0062 and docs/adr/0081.
//
// A change goes through three stages:
//
//  1. Check. Each node says what its running cluster makes of the file: Node.Plan here, CheckOn for other nodes.
//  2. Store. If no node refuses, each writes it as its cluster.conf: Node.Store here, StoreOn for other nodes.
//  3. Activate. One member leads all members through the steps of the plan: Node.Activate here, ActivateOn for
//     a machine outside the cluster. Each member does its part in Node.Step.
//
// Node.Send is stages 1 and 2 from a node. It uses the members' channel where it can, and a Transport otherwise.
// A node that was down meanwhile fetches the file before its corosync starts: Node.PrepareBoot.
package rollout
