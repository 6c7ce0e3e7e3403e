version: v2
lint:
  use:
    - STANDARD
  except:
    # Services are named for what they are: quorate.v1.Quorate is also the name that health checks ask for.
    - SERVICE_SUFFIX
  ignore:
    # Names and packages are etcd's own: the wire demands them. So it is with gRPC's health service.
    - etcd
    - grpc
    - google
breaking:
  use:
    # WIRE alone allows two fields to swap their numbers. The JSON gateway and generated clients also use the names.
    - WIRE_JSON
    - PACKAGE_SERVICE_NO_DELETE
    - RPC_NO_DELETE
