package finding

// CodeSubscriptionGap means that xpd has disabled subscriptions whose rows a promotion or a restore may have lost. The agent
// reports the finding, and the commands that promote a node show it.
const CodeSubscriptionGap Code = "XPD-D119"
