package experiment

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxRejectionComment is the maximum length of the comment of a rejection, in characters.
const maxRejectionComment = 2000

// VersionRejection is an approver's refusal of one version of an experiment. The version cannot go live, whoever else approves
// it, unless the rejection is retracted. A later version is reviewed on its own.
type VersionRejection struct {
	Version   int64     `json:"version"`
	By        string    `json:"by"`
	At        time.Time `json:"at"`
	Comment   string    `json:"comment"`
	Retracted bool      `json:"retracted,omitempty"` // The same approver has since approved the version.
}

// Blocks reports whether the rejection keeps the given version from going live.
func (r VersionRejection) Blocks(version int64) bool { return r.Version == version && !r.Retracted }

// ValidateRejectionComment returns an *InvalidError if the comment is blank or too long, or is not plain text.
func ValidateRejectionComment(comment string) error {
	if strings.TrimSpace(comment) == "" {
		return invalid("comment", "is required: tell the author what to change")
	}
	return validateProse("comment", comment, maxRejectionComment)
}

// PendingApproval is an experiment that cannot start, resume or be switched on until its current version is approved.
type PendingApproval struct {
	Experiment string `json:"experiment"`       // The key of the experiment.
	Version    int64  `json:"version"`          // The current version.
	Author     string `json:"author,omitempty"` // The author of that version.
	Rejected   bool   `json:"rejected"`         // An approver has rejected the version, so the next step is the author's.
	MayApprove bool   `json:"may_approve"`      // The caller may approve the version, and has not approved it yet.
}

func isRejected(rejections []VersionRejection, version int64) bool {
	return slices.ContainsFunc(rejections, func(r VersionRejection) bool { return r.Blocks(version) })
}

// dropRejected returns the approvals of the versions after the latest rejected version. If an earlier approval counted, a
// harmless edit, such as a new description, would let the rejected edits go live.
func dropRejected(approvals []Agreement, rejections []VersionRejection) []Agreement {
	return slices.DeleteFunc(slices.Clone(approvals), func(a Agreement) bool {
		return slices.ContainsFunc(rejections, func(r VersionRejection) bool { return !r.Retracted && a.Version <= r.Version })
	})
}

// CheckReviewed is CheckApproved for an experiment that may have rejections. A rejected version cannot start, resume, be
// switched on or ship a treatment, whoever else has approved it.
func (d Definitions) CheckReviewed(rule ApprovalRule, versions []Version, next Experiment, approvals []Agreement, rejections []VersionRejection) error {
	current := &versions[len(versions)-1].Experiment
	servesMore := next.Run != nil && goesLive(current, &next) || runNo(current) != runNo(&next)
	if i := slices.IndexFunc(rejections, func(r VersionRejection) bool { return r.Blocks(current.Version) }); i >= 0 && servesMore && rule.GuardsStart() {
		comment := strings.Join(strings.Fields(rejections[i].Comment), " ")
		return &AgreementError{fmt.Sprintf("%s rejected version %d of %s with the comment %q: edit the experiment and get the new version approved, "+
			"or ask %[1]s to approve this version", rejections[i].By, current.Version, next.Key, comment)}
	}
	return d.CheckApproved(rule, versions, next, dropRejected(approvals, rejections))
}
