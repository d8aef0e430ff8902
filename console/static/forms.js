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

// Gives a new flag the value inputs of the selected type. Without this script, the inputs change when the form is submitted.
document.querySelector('.editor:has([data-flag-value]) select[name="type"]')?.addEventListener("change", (event) => {
  const type = event.target.value;
  for (const old of document.querySelectorAll("[data-flag-value]")) {
    const next = document.createElement({ boolean: "select", json: "textarea" }[type] ?? "input");
    for (const { name, value } of old.attributes) {
      if (name !== "value") next.setAttribute(name, value);
    }
    if (type === "boolean") next.append(new Option("false"), new Option("true", "true", false, old.value === "true"));
    else if (!old.matches("select")) next.value = old.value;
    old.replaceWith(next);
  }
});

// Marks a flag's rule whose inputs have changed, because its sentence is outdated until the form is submitted.
document.addEventListener("input", (event) => event.target.closest(".rule-list > *")?.classList.add("edited"));
