package nodecmd

import (
	"errors"
	"fmt"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagfile"
	"github.com/xpd-platform/xpd/internal/yamlfile"
	"github.com/xpd-platform/xpd/notify"
)

// receivers is the value of --notify, which is YAML both in the configuration file and on the command line.
type receivers struct{ List []notify.Receiver }

// Decode implements kong.MapperValue.
func (r *receivers) Decode(ctx *kong.DecodeContext) (err error) {
	token := ctx.Scan.Pop()
	value := token.Value
	if text, ok := value.(string); ok {
		top, err := yamlfile.Parse([]byte(text))
		if err != nil {
			return errors.New("the value must be valid YAML, such as {ops: {slack: CREDENTIAL-NAME}}")
		}
		if top == nil {
			return nil
		}
		value = flagfile.Plain(top)
	}
	if r.List, err = notify.ParseReceivers(value); err != nil {
		return fmt.Errorf("%w (see docs/operations/notifications.md for examples)", err)
	}
	return nil
}
