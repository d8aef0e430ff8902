package recommend

import (
	"errors"
	"math"
	"math/rand/v2"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/blas32"
	"gonum.org/v1/gonum/blas/blas64"
	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/lapack/lapack64"
)

// Alternating least squares for implicit feedback (Hu, Koren and Volinsky, 2008). People and items
// are points in a space of a few factors, placed so that their product is 1 where the person has
// the item and 0 elsewhere. A 1 counts 1 + strength times as much as a 0. With the points Y of one
// side fixed, each point of the other is the x of
//
//	(YᵀY + λI + Σ strength·yyᵀ) x = Σ (1 + strength)·y
//
// where the sums are over what it has.

// points are those of all people or all items. Its names are stored.
type points struct {
	Factors int
	Values  []float32
}

func (p points) count() int         { return len(p.Values) / p.Factors }
func (p points) of(i int) []float32 { return p.Values[i*p.Factors : (i+1)*p.Factors] }

// gram returns YᵀY + λI, by rows, of which only the upper triangle is used.
func (p points) gram(regularization float64) []float64 {
	s := newSolver(p, make([]float64, p.Factors*p.Factors))
	for i := range p.count() {
		s.addOuter(1, s.point(index(i)))
	}
	for f := range p.Factors {
		s.matrix[f*p.Factors+f] += regularization
	}
	return s.matrix
}

// solver places points against fixed ones.
type solver struct {
	fixed        points
	gram, matrix []float64
	x, y         []float64
}

func newSolver(fixed points, gram []float64) *solver {
	k := fixed.Factors
	return &solver{fixed: fixed, gram: gram, matrix: make([]float64, k*k), x: make([]float64, k), y: make([]float64, k)}
}

// point is valid until the next call.
func (s *solver) point(i int32) []float64 {
	for f, v := range s.fixed.of(int(i)) {
		s.y[f] = float64(v)
	}
	return s.y
}

func (s *solver) addOuter(weight float64, y []float64) {
	k := len(y)
	for f, v := range y {
		floats.AddScaled(s.matrix[f*k+f:(f+1)*k], weight*v, y[f:])
	}
}

var errUnsolvable = errors.New("the equations of the model have no solution: raise its regularization")

// place leaves in x the point of one who has these.
func (s *solver) place(has []cell) error {
	copy(s.matrix, s.gram)
	clear(s.x)
	for _, c := range has {
		if c.Value > 0 {
			y := s.point(c.At)
			s.addOuter(float64(c.Value), y)
			floats.AddScaled(s.x, 1+float64(c.Value), y)
		}
	}
	k := len(s.x)
	if _, ok := lapack64.Potrf(blas64.Symmetric{Uplo: blas.Upper, N: k, Stride: k, Data: s.matrix}); !ok {
		return errUnsolvable
	}
	s.divide(s.x)
	return nil
}

// divide multiplies v by the inverse of the matrix of the last place.
func (s *solver) divide(v []float64) {
	u := blas64.Triangular{Uplo: blas.Upper, Diag: blas.NonUnit, N: len(v), Stride: len(v), Data: s.matrix}
	blas64.Trsv(blas.Trans, u, blas64.Vector{N: len(v), Inc: 1, Data: v})
	blas64.Trsv(blas.NoTrans, u, blas64.Vector{N: len(v), Inc: 1, Data: v})
}

// randomPoints are the same each time, and so is a model of the same data.
func randomPoints(n, factors int) points {
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // no secret
	p := points{factors, make([]float32, n*factors)}
	for i := range p.Values {
		p.Values[i] = float32(random.NormFloat64() / math.Sqrt(float64(factors)))
	}
	return p
}

// sides are what takes the memory of a training, made once for all its tries.
type sides struct {
	people, byItem *sparse
	theirs         points // the people's
	goOn           func() error
}

func newSides(d *Data, goOn func() error) sides {
	k := d.settings.Factors
	return sides{&d.people, d.people.transposed(len(d.items)), points{k, make([]float32, d.people.rows()*k)}, goOn}
}

// alternate moves the items' points for some rounds.
func (b sides) alternate(items points, regularization float64, rounds int) error {
	half := func(has *sparse, moved, fixed points) error {
		s := newSolver(fixed, fixed.gram(regularization))
		for i := range has.rows() {
			if err := errors.Join(b.goOn(), s.place(has.row(i))); err != nil {
				return err
			}
			for f, v := range s.x {
				moved.of(i)[f] = flushed(v)
			}
		}
		return nil
	}
	for range rounds {
		if err := half(b.people, b.theirs, items); err != nil {
			return err
		}
		if err := half(b.byItem, items, b.theirs); err != nil {
			return err
		}
	}
	return nil
}

// flushed keeps denormal numbers out, with which processors are a hundred times slower. Factors that
// the data does not need shrink to them.
func flushed(v float64) float32 {
	if math.Abs(v) < 1e-12 {
		return 0
	}
	return float32(v)
}

// scoreByFactors is the score of ModelALS. That of an item is a sum with a term for each item of
// the basis. Its own is left out, or people would be shown just what they have looked at.
func (m *Model) scoreByFactors(basis []cell, scores []float32) (shares func(item int32) []float64, noise float32) {
	s := newSolver(m.Points, m.Gram)
	if s.place(basis) != nil {
		return nil, 0
	}
	k := m.Points.Factors
	x, z := make([]float32, k), make([]float64, k)
	for f, v := range s.x {
		x[f] = flushed(v)
	}
	blas32.Gemv(blas.NoTrans, 1, blas32.General{Rows: len(scores), Cols: k, Stride: k, Data: m.Points.Values},
		blas32.Vector{N: k, Inc: 1, Data: x}, 0, blas32.Vector{N: len(scores), Inc: 1, Data: scores})
	through := func(item int32) {
		copy(z, s.point(item))
		s.divide(z)
	}
	term := func(c cell) float64 { return (1 + float64(c.Value)) * floats.Dot(z, s.point(c.At)) }
	var highest float32
	for _, score := range scores {
		if score > highest {
			highest = score
		}
	}
	for _, c := range basis {
		through(c.At)
		scores[c.At] -= float32(term(c))
	}
	return func(item int32) []float64 {
		through(item)
		all := make([]float64, len(basis))
		for i, c := range basis {
			if c.At != item {
				all[i] = term(c)
			}
		}
		return all
	}, highest / 100 // no score is quite 0
}
