# Kafka's clients and HTTP readers that begin at the start also get the Loggers' trimmed messages. It needs the component loggers.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: chorus
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_HISTORY, value: "true"}
