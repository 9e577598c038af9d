# Kafka's protocol. Clients in the cluster start at chorus-kafka:9092, and are then sent to a pod by its name; a Logger is at
# chorus-logger-0.chorus-logger:9092. With the component keys they need a token, and so the component tls, whose certificate
# must name chorus-kafka and the pods: *.chorus.NAMESPACE.svc, and likewise for chorus-logger and further groups (chorus-g1).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - service.yaml
patches:
  - target:
      kind: StatefulSet
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_KAFKA, value: "0.0.0.0:9092"}
      - op: add
        path: /spec/template/spec/containers/0/ports/-
        value: {name: kafka, containerPort: 9092}
  # For clients outside, name the one address that leads to the Service: a load balancer, or localhost:9092 with kubectl port-forward.
  # - target:
  #     kind: StatefulSet
  #     name: chorus
  #   patch: |-
  #     - op: add
  #       path: /spec/template/spec/containers/0/env/-
  #       value: {name: CHORUS_KAFKA_ADVERTISE, value: "kafka.example.org:9092"}
