package server

import (
	"context"
	"errors"
	"strings"

	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
)

// setSecret has fenced give a named secret to all members. No function returns one to a client.
func (w *Worker) setSecret(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	c := secrets.Change{Name: in.String("name"), Value: in.String("password")}
	if err := secrets.CheckName(c.Name); err != nil {
		return nil, err
	}
	c.By = originOf(ctx).By
	c.Force, _ = in.Bool(ricci.Force)
	s, err := w.daemons(shortLimit).ChangeSecret(ctx, c)
	if err != nil {
		return nil, err
	}
	if faults := s.Faults(); faults != nil {
		return nil, errors.New("not all members have it yet; " + strings.Join(faults, "; "))
	}
	return nil, nil
}
