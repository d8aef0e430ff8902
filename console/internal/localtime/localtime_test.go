package localtime_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/console/internal/localtime"
)

func TestRewrite(t *testing.T) {
	t.Parallel()
	zone := time.FixedZone("", 2*60*60)
	const verbatim = `<a title="@">x</a><code>@</code><textarea><p>@</textarea><p>such as @, at &#34;@&#34;</p><div data-verbatim><div></div>@</div>`
	for utc, want := range map[string]string{
		"2027-03-28T01:30:00Z": "03:30", "2027-03-28T01:30:07.5Z": "03:30:07", "2027-03-28 01:30 UTC": "03:30",
		"2027-03-28 01:30:07 UTC": "03:30:07", "28 Mar 2027, 01:30 UTC": "03:30",
	} {
		unchanged := strings.ReplaceAll(verbatim, "@", utc)
		got := string(localtime.Rewrite([]byte(unchanged+"<P>from "+utc+".</P>"), zone))
		if !strings.HasPrefix(got, unchanged+"<P>from <time ") || !strings.HasSuffix(got, ">28 Mar 2027, "+want+"</time>.</P>") {
			t.Errorf("%s gives %s", utc, got)
		}
	}
}
