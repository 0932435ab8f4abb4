// Package assemble hands what higher subjects have to the lower ones that need it, once for all applets.
package assemble
