package pipeline

import "testing"

func TestWait(t *testing.T) {
	t.Parallel()
	var w Wait
	for i, step := range []struct {
		head, sink Place
		lag        int64
		copying    string
		over       bool
	}{
		{head: Place{1, 10}, sink: Place{1, 10}, lag: 2},
		{head: Place{1, 15}, sink: Place{1, 12}, lag: 3}, // The two pending rows may have received the positions 14 and 15.
		{head: Place{1, 20}, sink: Place{1, 15}, lag: 5, copying: "events"},
		{head: Place{1, 20}, sink: Place{1, 15}, lag: 5, over: true},
		{head: Place{2, 30}, sink: Place{2, 16}, lag: 14},
		{head: Place{2, 30}, sink: Place{2, 30}, over: true},
	} {
		if got := w.Over(Sinks{Place: &step.head}, Status{Place: step.sink, LagRows: step.lag, Copying: step.copying}); got != step.over {
			t.Errorf("step %d: Over() = %v", i, got)
		}
	}
}

func TestSink_SameAddress(t *testing.T) {
	t.Parallel()
	for pair, want := range map[[2]string]bool{
		{"/mnt/lake", "/mnt//lake/"}: true,
		{"clickhouse://eva@DWH:8123/xpd?tls=off", "clickhouse://dwh:8123/xpd"}: true,
		{"s3://shop/lake/?region=eu", "s3://shop/lake"}:                        true,
		{"s3://shop/lake?endpoint=a", "s3://shop/lake?endpoint=b"}:             false,
		{"https://crm/in?shop=1", "https://crm/in?shop=2"}:                     false,
		{"kafka://a:1,b:2/xpd", "kafka://a:1,b:2/other"}:                       false,
	} {
		if got := (Sink{To: pair[0]}).SameAddress(Sink{To: pair[1]}); got != want {
			t.Errorf("%v: %v", pair, got)
		}
	}
}
