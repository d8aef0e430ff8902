# Every field of every kind of definition. In alphabetical order, objects precede the objects that they refer to.
domains:
  - {key: everyone, holdout: 100}
  - {key: web, description: The site, slots: [{from: 10, to: 9000}], values: {theme: dark}, holdout: 50, withhold_shipped: true}
  - {key: audited, parent: web, slots: [{from: 0, to: 100}], second_person: true}
segments:
  - {key: staff, description: "  Indented\nsecond line\n"}
  - {key: customers, rule: '!segment("staff")'}
layers:
  - {key: page, unit_type: user}
  - {key: cart, unit_type: user, domain: web}
metrics:
  - {key: orders, name: Orders, description: All orders, kind: count, event: purchase}
  - {key: returns, kind: count, event: returned, default: true, guardrail: true, on_harm: pause}
flags:
  - key: search
    description: "Größe <b> & \U0001F600"
    owner: Search team
    tags: ["2027", "no"]
    default: false
    rules:
      - {when: 'segment("staff")', value: false}
      - {experiment: button}
      - {value: true, domain: web, percent: 0.5, schedule: [{at: "2090-03-01T10:00:00+01:00", percent: 50}]}
      - {value: true, percent: 0, experiment: earlier}
  - {key: Search, unit_type: device, default: "off", safe_values: ["off"]}
  - {key: layout, default: {version: 12345678901234567890, listed: [], b: null, a: 1.0}, safe_values: [{percent: null, version: 12345678901234567890}]}
experiments:
  - key: same
    layer: cart
    aa: true
    slots: [{from: 0, to: 100}]
    treatments: &two [{key: a, control: true, weight: 1}, {key: b, weight: 1}]
    max_units: 1000
    planned_units: 800
    follow_up_hours: 0
    bucketing: {method: growthbook_v2, seed: same, coverage: 0.5, ranges: [[{from: 0, to: 0.25}], [{from: 0.5, to: 0.75}]]}
  - key: migrated
    layer: cart
    treatments: *two
    bucketing: {method: planout_uniform, seed: m, traffic: {seed: n, segments: 10, ranges: [{from: 1, to: 5}]}}
  - key: button
    name: Green button
    layer: page
    description: Does green sell?
    owner: Checkout team
    tags: [mobile]
    slots: [{from: 1, to: 5000}]
    treatments:
      - {key: blue, name: Blue, control: true, weight: 3, values: {columns: 4, ratio: 1.0, search: false}}
      - {key: green, weight: 0, emptied: true, values: {columns: 3, ratio: 2.5, search: true}}
    factors: [{name: columns, levels: [3, 4]}]
    start: 2020-01-01T00:00:00Z
    end: 2090-01-01T00:00:00.5Z
    ramp: [{at: "2021-01-01T00:00:00Z", slots: 100}]
    eligible: segment("customers")
    requires: [{experiment: same, treatments: [b]}]
    fixed_horizon: true
    expected_units: 1000
    significance_level: 0.1
    skip_variance_reduction: true
    keep_attributes: [country, "no"]
    metrics:
      - {key: orders, shared: true, guardrail: true, margin: 0.02, on_harm: switch_off}
      - {key: sales, kind: sales, event: purchase, lower_is_better: true, skip_unsigned: true, cap: 5000.5, per: purchase, filter: 'plan != "free"', per_filter: "true"}
      - {key: minutes, kind: mean, event: visit, observed: true, cap_quantile: 0.99, baseline_days: 14, where: {device: mobile}, window: {from_hours: 24, to_hours: 48}}
      - {key: funnel, kind: funnel, event: purchase, steps: [view, cart], step_filters: ["", "!gift"]}
      - {key: slowest, kind: quantile, event: load, quantile: 0.95, property: paint}
