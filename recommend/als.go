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

// This file implements alternating least squares (ALS) for implicit feedback (Hu, Koren and Volinsky, 2008). Each user
// and each item has a vector of latent factors. The vectors are fitted so that their dot product is 1 if the user has
// interacted with the item, and 0 otherwise. A 1 has 1 + strength times the weight of a 0. With the vectors Y of one
// side fixed, each vector of the other side is the solution x of
//
//	(YᵀY + λI + Σ strength·yyᵀ) x = Σ (1 + strength)·y
//
// where the sums run over the interactions of that user or item.

// points holds the factor vectors of all users or all items, one after another. Its field names are part of the stored model.
type points struct {
	Factors int
	Values  []float32
}

func (p points) count() int             { return len(p.Values) / p.Factors }
func (p points) vector(i int) []float32 { return p.Values[i*p.Factors : (i+1)*p.Factors] }

// gram returns YᵀY + λI in row-major order. Only the upper triangle is used.
func (p points) gram(regularization float64) []float64 {
	s := newSolver(p, make([]float64, p.Factors*p.Factors))
	for i := range p.count() {
		s.addOuter(1, s.fixedVector(toIndex(i)))
	}
	for f := range p.Factors {
		s.matrix[f*p.Factors+f] += regularization
	}
	return s.matrix
}

// solver computes factor vectors of one side while the other side is fixed.
type solver struct {
	fixed        points
	gram, matrix []float64 // YᵀY + λI of the fixed side, and the matrix of the equation that is being solved
	x, y         []float64 // the solution, and a buffer for one vector of the fixed side
}

func newSolver(fixed points, gram []float64) *solver {
	k := fixed.Factors
	return &solver{fixed: fixed, gram: gram, matrix: make([]float64, k*k), x: make([]float64, k), y: make([]float64, k)}
}

// fixedVector returns vector i of the fixed side. The result is valid until the next call.
func (s *solver) fixedVector(i int32) []float64 {
	for f, v := range s.fixed.vector(int(i)) {
		s.y[f] = float64(v)
	}
	return s.y
}

// addOuter adds weight·yyᵀ to the upper triangle of s.matrix.
func (s *solver) addOuter(weight float64, y []float64) {
	k := len(y)
	for f, v := range y {
		floats.AddScaled(s.matrix[f*k+f:(f+1)*k], weight*v, y[f:])
	}
}

var errUnsolvable = errors.New("the model's equations have no solution: increase the regularization")

// solve computes the factor vector for the given interactions, and leaves it in s.x.
func (s *solver) solve(interactions []cell) error {
	copy(s.matrix, s.gram)
	clear(s.x)
	for _, c := range interactions {
		if c.Value > 0 {
			y := s.fixedVector(c.At)
			s.addOuter(float64(c.Value), y)
			floats.AddScaled(s.x, 1+float64(c.Value), y)
		}
	}
	k := len(s.x)
	if _, ok := lapack64.Potrf(blas64.Symmetric{Uplo: blas.Upper, N: k, Stride: k, Data: s.matrix}); !ok {
		return errUnsolvable
	}
	s.applyInverse(s.x)
	return nil
}

// applyInverse multiplies v by the inverse of the matrix that the last call of solve factorized.
func (s *solver) applyInverse(v []float64) {
	u := blas64.Triangular{Uplo: blas.Upper, Diag: blas.NonUnit, N: len(v), Stride: len(v), Data: s.matrix}
	blas64.Trsv(blas.Trans, u, blas64.Vector{N: len(v), Inc: 1, Data: v})
	blas64.Trsv(blas.NoTrans, u, blas64.Vector{N: len(v), Inc: 1, Data: v})
}

// randomPoints returns initial factors from a fixed seed, so that the same data always gives the same model.
func randomPoints(n, factors int) points {
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // not used for security
	p := points{factors, make([]float32, n*factors)}
	for i := range p.Values {
		p.Values[i] = float32(random.NormFloat64() / math.Sqrt(float64(factors)))
	}
	return p
}

// alsWorkspace holds the large buffers of an ALS training, which all of its trials share.
type alsWorkspace struct {
	byUser, byItem *sparse // the user-item matrix and its transpose
	userFactors    points  // the users' factor vectors
	checkCancel    func() error
}

func newALSWorkspace(d *Data, checkCancel func() error) alsWorkspace {
	k := d.settings.Factors
	return alsWorkspace{&d.byUser, d.byUser.transposed(len(d.items)), points{k, make([]float32, d.byUser.rows()*k)}, checkCancel}
}

// alternate runs the given number of ALS iterations, and updates items in place.
func (w alsWorkspace) alternate(items points, regularization float64, rounds int) error {
	solveSide := func(matrix *sparse, updated, fixed points) error {
		s := newSolver(fixed, fixed.gram(regularization))
		for i := range matrix.rows() {
			if err := errors.Join(w.checkCancel(), s.solve(matrix.row(i))); err != nil {
				return err
			}
			for f, v := range s.x {
				updated.vector(i)[f] = flushTiny(v)
			}
		}
		return nil
	}
	for range rounds {
		if err := solveSide(w.byUser, w.userFactors, items); err != nil {
			return err
		}
		if err := solveSide(w.byItem, items, w.userFactors); err != nil {
			return err
		}
	}
	return nil
}

// flushTiny converts v to float32 and rounds tiny values to 0. Factors that the data does not need would otherwise
// shrink to denormal numbers, which make the CPU a hundred times slower.
func flushTiny(v float64) float32 {
	if math.Abs(v) < 1e-12 {
		return 0
	}
	return float32(v)
}

// scoreByFactors scores all items for ModelALS. An item's score is a sum with one term for each item in basis (the
// user's recent items). An item's own term is excluded, or users would be shown only the items that they have already
// viewed. It returns a function that computes the terms of an item's score, and the threshold below which scores are noise.
func (m *Model) scoreByFactors(basis []cell, scores []float32) (contributions func(item int32) []float64, noise float32) {
	s := newSolver(m.Points, m.Gram)
	if s.solve(basis) != nil {
		return nil, 0
	}
	k := m.Points.Factors
	x, z := make([]float32, k), make([]float64, k)
	for f, v := range s.x {
		x[f] = flushTiny(v)
	}
	blas32.Gemv(blas.NoTrans, 1, blas32.General{Rows: len(scores), Cols: k, Stride: k, Data: m.Points.Values},
		blas32.Vector{N: k, Inc: 1, Data: x}, 0, blas32.Vector{N: len(scores), Inc: 1, Data: scores})
	prepareTerms := func(item int32) {
		copy(z, s.fixedVector(item))
		s.applyInverse(z)
	}
	term := func(c cell) float64 { return (1 + float64(c.Value)) * floats.Dot(z, s.fixedVector(c.At)) }
	var highest float32
	for _, score := range scores {
		if score > highest {
			highest = score
		}
	}
	for _, c := range basis {
		prepareTerms(c.At)
		scores[c.At] -= float32(term(c))
	}
	return func(item int32) []float64 {
		prepareTerms(item)
		terms := make([]float64, len(basis))
		for i, c := range basis {
			if c.At != item {
				terms[i] = term(c)
			}
		}
		return terms
	}, highest / 100 // even unrelated items have a small nonzero score, so scores up to 1 % of the highest count as noise
}
