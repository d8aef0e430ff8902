// Package figure defines the result types of package stats and their JSON forms: numbers, intervals and tests that the
// data may leave undefined. It does no statistical computation.
package figure

import (
	"encoding/json"
	"fmt"
	"math"
)

// Number is a finite result, or undefined if the data do not determine a result. The zero value is undefined. In JSON
// it is a number or null.
//
//openapi:inline
//openapi:schema {"type": ["number", "null"]}
type Number struct {
	Value   float64 // 0 if not Defined
	Defined bool
}

// Of returns v as a Number, which is undefined if v is not finite.
func Of(v float64) Number {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return Number{}
	}
	return Number{Value: v, Defined: true}
}

// MarshalJSON implements [json.Marshaler].
func (n Number) MarshalJSON() ([]byte, error) {
	if !n.Defined {
		return []byte("null"), nil
	}
	return json.Marshal(n.Value)
}

// UnmarshalJSON implements [json.Unmarshaler], for readers of a report.
func (n *Number) UnmarshalJSON(data []byte) error {
	var v *float64
	if err := json.Unmarshal(data, &v); err != nil {
		return err
	}
	*n = Number{}
	if v != nil {
		*n = Of(*v)
	}
	return nil
}

// Interval is a closed confidence interval, or undefined if the data do not determine an interval. The zero value is
// undefined. In JSON it is {"low": …, "high": …} or null.
//
//openapi:name ReportInterval
//openapi:schema {"type": ["object", "null"], "required": ["low", "high"], "additionalProperties": false, "properties": {"low": {"type": "number"}, "high": {"type": "number"}}}
type Interval struct {
	Low, High float64 // 0 if not Defined
	Defined   bool
}

// Between returns an Interval, which is undefined if either end is not finite.
func Between(low, high float64) Interval {
	if l, h := Of(low), Of(high); !l.Defined || !h.Defined {
		return Interval{}
	}
	return Interval{Low: low, High: high, Defined: true}
}

// bounds is the JSON form of a defined Interval.
type bounds struct {
	Low  *float64 `json:"low"`
	High *float64 `json:"high"`
}

// MarshalJSON implements [json.Marshaler].
func (i Interval) MarshalJSON() ([]byte, error) {
	if !i.Defined {
		return []byte("null"), nil
	}
	return json.Marshal(bounds{Low: &i.Low, High: &i.High})
}

// UnmarshalJSON implements [json.Unmarshaler], for readers of a report.
func (i *Interval) UnmarshalJSON(data []byte) error {
	var b *bounds
	if err := json.Unmarshal(data, &b); err != nil {
		return err
	}
	*i = Interval{}
	if b == nil {
		return nil
	}
	if b.Low == nil || b.High == nil {
		return fmt.Errorf("the interval %s must have both a low and a high value", data)
	}
	*i = Between(*b.Low, *b.High)
	return nil
}

// Effect is an estimate with its confidence interval. The estimate can be defined where the interval is not.
//
//openapi:name ReportEffect
type Effect struct {
	Estimate Number   `json:"estimate"`
	Interval Interval `json:"interval"`
}

// SRMThreshold is the p-value below which group sizes count as a sample ratio mismatch (SRM). It is far stricter than
// 0.05 because every report of every experiment runs the check, and because real mismatches have p-values far below it.
// Fabijan et al. 2019, "Diagnosing Sample Ratio Mismatch in Online Controlled Experiments", KDD, recommend a conservative
// threshold. Kohavi, Tang and Xu 2020, "Trustworthy Online Controlled Experiments", chapter 21, use 0.001.
const SRMThreshold = 0.001

// ChiSquare is a chi-square test.
//
//openapi:inline
type ChiSquare struct {
	Statistic Number `json:"statistic"`
	DF        int    `json:"df"`
	P         Number `json:"p"`
}

// Mismatch reports whether the counts contradict the weights so strongly that the
// experiment's other results must not be trusted. An undefined test is no evidence.
func (c ChiSquare) Mismatch() bool { return c.P.Defined && c.P.Value < SRMThreshold }
