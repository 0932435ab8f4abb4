package health

import "github.com/haobox/haobox/internal/api"

func (p *Page) add(x api.Problem) { p.Problems = append(p.Problems, x) }
