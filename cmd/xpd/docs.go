package main

import (
	"fmt"

	"github.com/xpd-platform/xpd/docs"
	"github.com/xpd-platform/xpd/internal/manual"
)

type docsCmd struct {
	Dir string `arg:"" type:"path" placeholder:"DIRECTORY" help:"Directory for the website. xpd creates it, and replaces files that have the same names."`
}

// Run writes the manual, and prints the path of its home page.
func (c *docsCmd) Run(s streams) error {
	home, err := manual.New(docs.Files).Write(c.Dir)
	if err != nil {
		return fmt.Errorf("cannot write the manual: %w", err)
	}
	_, err = fmt.Fprintf(s.out, "Wrote the manual. Open %s in a browser.\n", home)
	return err
}
