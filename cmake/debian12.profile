# A Conan profile that takes Boost and OpenSSL from Debian 12's libboost1.81-dev and libssl-dev.
[settings]
compiler.cppstd=23

[platform_requires]
boost/1.81.0
openssl/3.0
