# The shop's flag and experiment, for xpd apply.
flags:
  - key: delivery_time
    description: Shows the delivery time in the catalogue.
    default: false
    rules:
      - {value: true, percent: 100}

experiments:
  - key: free_returns
    description: >-
      Visitors hesitate to buy a tea that they have not tasted. A banner that promises
      free returns raises the share of buyers, and does not lower sales after refunds.
    state: running
    treatments:
      - {key: plain, control: true, weight: 1, values: {returns_banner: false}}
      - {key: banner, weight: 1, values: {returns_banner: true}}
    metrics:
      - {key: buyers, kind: conversion, event: purchase}
      - {key: sales, kind: sales, event: purchase, guardrail: true, margin: 0.02}
      - {key: orders, kind: count, event: purchase, observed: true}
      - {key: carts, kind: conversion, event: add_to_cart, observed: true}
