# Connections are encrypted, and only trusted CURVE keys may connect. Make the keys and put them into two Secrets first:
#
#   Client access new server
#   Client access new chorus-0,chorus-1,chorus-2 -role member
#   Client access new chorus-logger-0 -role observer
#   Client access new client -role client
#   kubectl create secret generic chorus-keys --from-file=keys
#   kubectl create secret generic chorus-trusted --from-file=keys/trusted
#
# A Secret has no folders, so the folder trusted is a Secret of its own. Every pod can read all of both.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_KEYRING, value: /keys}
      # HTTP needs a token, except for the probes. Other pods can send one only with the component tls.
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_AUTH, value: "true"}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: keys, mountPath: /keys, readOnly: true}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: trusted, mountPath: /keys/trusted, readOnly: true}
      # 288 is mode 0440: the group of the pod may read.
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: keys, secret: {secretName: chorus-keys, defaultMode: 288}}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: trusted, secret: {secretName: chorus-trusted, defaultMode: 288}}
