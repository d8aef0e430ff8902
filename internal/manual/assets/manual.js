// Folds the table of contents on a narrow screen, labels table cells for that layout, and lets the key "/" focus the search box.
"use strict";

{
  const contents = document.querySelector(".contents details");
  const narrow = matchMedia("(max-width: 50rem)");
  const fold = () => { contents.open = !narrow.matches; };
  narrow.addEventListener("change", fold);
  fold();

  const current = contents.querySelector("[aria-current]");
  if (current) contents.parentElement.scrollTop = current.offsetTop - innerHeight / 2;

  for (const cell of document.querySelectorAll("td")) cell.dataset.label = cell.closest("table").rows[0].cells[cell.cellIndex].textContent;

  const box = document.querySelector("input[type=search]");
  addEventListener("keydown", (event) => {
    if (event.key !== "/" || event.target === box || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    box.select();
  });
}
