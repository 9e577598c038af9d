# The replicas serve trimmed messages from the Loggers to Kafka's clients and HTTP readers. It needs the component loggers.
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
