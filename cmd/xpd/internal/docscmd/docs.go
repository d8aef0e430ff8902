package docscmd

import (
	"fmt"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/docs"
	"github.com/xpd-platform/xpd/internal/manual"
)

// Docs is the command xpd docs, which writes the manual as a static website.
type Docs struct {
	Dir string `arg:"" type:"path" placeholder:"DIRECTORY" help:"Directory for the website. xpd creates it, and replaces files that have the same names."`
}

// Run writes the manual, and prints the path of its home page.
func (c *Docs) Run(s command.Streams) error {
	home, err := manual.New(docs.Files).Write(c.Dir)
	if err != nil {
		return fmt.Errorf("cannot write the manual: %w", err)
	}
	_, err = fmt.Fprintf(s.Out, "Wrote the manual. Open %s in a browser.\n", home)
	return err
}
