package drill

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// DefaultLimit bounds each wait of a drill. Our choice: a guest boots in a few minutes.
const DefaultLimit = 10 * time.Minute

// Check returns what is wrong with a request, whatever the cluster.
func Check(r api.DrillRequest) error {
	for _, step := range r.Steps {
		if !slices.Contains(api.DrillSteps(), step) {
			return fmt.Errorf("there is no step %q: the steps are move, kill and fence", step)
		}
	}
	if r.Node != "" && len(r.Steps) > 0 && !slices.Contains(r.Steps, api.DrillFence) {
		return fmt.Errorf("%s is named as the node to fence, but fence is not among the steps", r.Node)
	}
	if r.TimeoutSeconds < 0 {
		return errors.New("the timeout must be positive")
	}
	if r.URL == "" {
		return nil
	}
	_, err := ParseURL(r.URL)
	return err
}
