package main

import (
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

func TestChangeText(t *testing.T) {
	t.Parallel()
	got := display.FormatChange(experiment.Change{Field: "rule", From: "age < 3", To: "age > 3 && vip", Effect: experiment.EffectBias})
	if want := `~ rule: "age < 3" → "age > 3 && vip" (bias)`; got != want {
		t.Errorf("formatChange() = %s, want %s", got, want)
	}
}
