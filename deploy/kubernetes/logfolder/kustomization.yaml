# Each replica also writes every command to a log of the application, before it answers.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: chorus
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_REPLICA_LOGFOLDER, value: /data/applied}
