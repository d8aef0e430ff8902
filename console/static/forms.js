"use strict";
// Updates the percentage beside each treatment's weight while the user types. Without this script,
// the percentages change when the form is submitted.

{
  const weights = [...document.querySelectorAll('input[name$="].weight"]')];
  const updateShares = () => {
    const numbers = weights.map((input) => Number(input.value.replace(/\s*%\s*$/, "")));
    const total = numbers.reduce((sum, n) => sum + n, 0);
    const valid = total > 0 && numbers.every((n) => Number.isInteger(n) && n >= 0);
    weights.forEach((input, i) => {
      const share = document.getElementById(input.name + "-hint");
      if (share) share.textContent = valid ? `${Number((100 * numbers[i] / total).toFixed(1))}\u00a0%` : "–";
    });
  };
  for (const input of weights) input.addEventListener("input", updateShares);
}
