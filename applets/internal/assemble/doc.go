// Package assemble connects packages that must not import each other. A lower package, such as configapply, declares
// an interface for what it needs from a higher one. This package fills in the implementations, so that all applets use
// the same ones.
package assemble
