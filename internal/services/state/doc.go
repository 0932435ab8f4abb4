// Package state is what all nodes decide alike about services.
package state
