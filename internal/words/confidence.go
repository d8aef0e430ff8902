package words

import "fmt"

// ConfidenceInterval names the interval for a significance level, such as "95 % confidence interval" for 0.05.
func ConfidenceInterval(alpha float64) string {
	return fmt.Sprintf("%.6g %% confidence interval", 100*(1-alpha))
}
