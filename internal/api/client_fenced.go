// This file has the calls of fenced, the fence daemon. The "fence domain" is the group of nodes that fence each other.
// A "victim" is a node that has yet to be fenced. A "proof" is a status query of a node's fence devices, which shows
// ahead of time that the node can be fenced.

package api

import (
	"context"
	"net/url"
)

// FenceDomain returns the state of the fence domain as this node knows it.
func (c Client) FenceDomain(ctx context.Context) (FenceDomain, error) {
	return get[FenceDomain](ctx, c, Fenced, "/v1/domain")
}

// FenceNodes returns what the fence domain knows of each node.
func (c Client) FenceNodes(ctx context.Context) ([]FenceNode, error) {
	return get[[]FenceNode](ctx, c, Fenced, "/v1/nodes")
}

// WatchFenceNodes calls each with all nodes, and then with every node that changes. It returns when
// each returns an error, fenced ends the stream, or ctx is done.
func (c Client) WatchFenceNodes(ctx context.Context, each func(FenceNode) error) error {
	return watch(ctx, c, Fenced, "GET", "/v1/events", nil, each)
}

// FenceHistory returns the operations that the fence domain remembers, oldest first.
func (c Client) FenceHistory(ctx context.Context) ([]FenceOp, error) {
	return get[[]FenceOp](ctx, c, Fenced, "/v1/history")
}

// WatchFenceHistory calls each with all of FenceHistory, and then with every new operation. It
// returns as WatchFenceNodes does.
func (c Client) WatchFenceHistory(ctx context.Context, each func(FenceOp) error) error {
	return watch(ctx, c, Fenced, "GET", "/v1/history?follow=1", nil, each)
}

// JoinFenceDomain makes fenced join the fence domain. It does not wait for that.
func (c Client) JoinFenceDomain(ctx context.Context) error {
	return send(ctx, c, Fenced, "/v1/join", nil)
}

// LeaveFenceDomain makes fenced leave the fence domain. The error has the status 409 while
// services run on this node.
func (c Client) LeaveFenceDomain(ctx context.Context) error {
	return send(ctx, c, Fenced, "/v1/leave", nil)
}

// Vote passes on a report about a node from a program that watches it from outside. It has nothing to do with quorum.
func (c Client) Vote(ctx context.Context, r VoteRequest) error {
	return send(ctx, c, Fenced, "/v1/vote", r)
}

// ReportFenced tells the fence domain that another program has fenced a node.
func (c Client) ReportFenced(ctx context.Context, f ExternalFence) error {
	return send(ctx, c, Fenced, "/v1/external", f)
}

// AckFenced passes on an administrator's confirmation that a victim is off. The error has the status 404 if the node
// is not a victim.
func (c Client) AckFenced(ctx context.Context, node string) error {
	return send(ctx, c, Fenced, "/v1/ack", Ack{Name: node})
}

// SetFencingMaintenance turns maintenance mode on or off for fenced. rgmanager has to be told separately. Of the
// Answer, only Unsaved can be set: it says that the decision is in force, but could not be written to the disk.
func (c Client) SetFencingMaintenance(ctx context.Context, d Maintenance) (Answer, error) {
	return post[Answer](ctx, c, Fenced, "/v1/disarm", d)
}

// Proofs returns for each node whether it is proven that it can be fenced.
func (c Client) Proofs(ctx context.Context) ([]ProofStatus, error) {
	return get[[]ProofStatus](ctx, c, Fenced, "/v1/proofs")
}

// Power returns what the fence devices say about a node that is not in the fence domain. It does not wait for a slow
// device.
func (c Client) Power(ctx context.Context, node string) (Power, error) {
	return get[Power](ctx, c, Fenced, "/v1/power?node="+url.QueryEscape(node))
}

// SubmitProof gives all nodes a proof that a command of this node has made.
func (c Client) SubmitProof(ctx context.Context, r ProofRequest) error {
	return send(ctx, c, Fenced, "/v1/proofs", r)
}

// BeginLogin waits for the turn to send a password to a fence device. A turn that was granted
// must be ended with EndLogin.
func (c Client) BeginLogin(ctx context.Context, r LoginRequest) (LoginTurn, error) {
	return post[LoginTurn](ctx, c, Fenced, "/v1/login", r)
}

// EndLogin ends a turn, and tells all nodes what the device has said of the password.
func (c Client) EndLogin(ctx context.Context, r LoginResult) error {
	return send(ctx, c, Fenced, "/v1/login-ended", r)
}

// NodeReports returns what the members say about themselves.
func (c Client) NodeReports(ctx context.Context) ([]NodeReport, error) {
	return get[[]NodeReport](ctx, c, Fenced, "/v1/reports")
}

// RefreshSecrets tells fenced that the record of keys and secrets may have changed.
func (c Client) RefreshSecrets(ctx context.Context) error {
	_, err := post[struct{}](ctx, c, Fenced, "/v2/secrets/refresh", struct{}{})
	return err
}
