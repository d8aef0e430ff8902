package pgsource

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// token matches the next token of SQL. For a block comment and a dollar-quoted string, it matches only the opening delimiter.
var token = regexp.MustCompile(`(?s)^(?:\s+|--[^\r\n]*|/\*|[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|\$\d+|\$[\pL\d_]*\$|[\pL_][\pL\d_$]*|.)`)

var limitKeyword, columnNamePrefix = regexp.MustCompile(`(?i)^(?:limit|offset|fetch)$`), regexp.MustCompile(`(?i)(?:\.|\bas)$`)

var errUnclosed = errors.New("has a quote, comment or parenthesis that is not closed")

// TrimStatement returns a query without its trailing semicolons and comments, so that the query can be a subquery. It fails
// unless the text is one statement without parameters.
func TrimStatement(query string) (string, error) {
	end, depth, ended := 0, 0, false
	for at := 0; at < len(query); {
		text, err := readToken(query[at:])
		at += len(text)
		switch {
		case err != nil:
			return "", err
		case strings.TrimSpace(text) == "", strings.HasPrefix(text, "--"), strings.HasPrefix(text, "/*"):
			continue
		case text == ";":
			ended = true
			continue
		case ended:
			return "", errors.New("must be a single statement: remove the text after the semicolon")
		case text[0] == '$' && !strings.HasSuffix(text, "$"), strings.HasPrefix(query[at-len(text):], "{{"):
			return "", errors.New("must not have parameters or placeholders: xpd adds the condition on from.cursor itself")
		case depth == 0 && isRowLimit(query[:end], text):
			return "", fmt.Errorf("must not have %s, because the feed would never see the other rows: use from.start or from.start_id instead", strings.ToUpper(text))
		case text == "(":
			depth++
		case text == ")" && depth == 0:
			return "", errors.New("closes a parenthesis that is not open")
		case text == ")":
			depth--
		}
		end = at
	}
	switch {
	case end == 0:
		return "", errors.New("is missing: give a SELECT statement")
	case depth > 0:
		return "", errUnclosed
	}
	return query[:end], nil
}

// isRowLimit reports whether the token text, which follows the SQL before, is a keyword that limits the rows. The same words can
// name a column after a dot or after AS.
func isRowLimit(before, text string) bool {
	return limitKeyword.MatchString(text) && !columnNamePrefix.MatchString(before)
}

// readToken returns the token at the start of sql, which is not empty.
func readToken(sql string) (string, error) {
	text := token.FindString(sql)
	switch {
	case text == "'", text == `"`:
		return "", errUnclosed
	case text == "/*":
		return readBlockComment(sql)
	case len(text) > 1 && text[0] == '$' && strings.HasSuffix(text, "$"):
		body, _, closed := strings.Cut(sql[len(text):], text)
		if !closed {
			return "", errUnclosed
		}
		return text + body + text, nil
	}
	return text, nil
}

// readBlockComment returns the comment at the start of sql. Block comments can be nested.
func readBlockComment(sql string) (string, error) {
	for i, depth := 0, 0; i+1 < len(sql); i++ {
		switch sql[i : i+2] {
		case "/*":
			depth, i = depth+1, i+1
		case "*/":
			if depth, i = depth-1, i+1; depth == 0 {
				return sql[:i+1], nil
			}
		}
	}
	return "", errUnclosed
}
