package luci_test

import "github.com/haobox/haobox/applets"

// The tests go through all operations and all drivers, also those of the features.
func init() { applets.UseFeatures() }
