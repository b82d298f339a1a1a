# Builds Qpid Proton-C 0.40 and links the benchmarks' Proton side against it. Only bench/run uses this
# file: Debian 12 has 0.37, and the source package of python-qpid-proton bundles the newer C core.
#
#   make -C FOLDER -f proton40.mk ROOT=<source tree> BUILD=<release build> PROGRAM...

VERSION := 0.40.0
SHA256 := 7680d607cf6e9684f97bf5b2ba16cda7d8512aab9e4ff78f98d44a4644fc819a
SOURCE := python_qpid_proton-$(VERSION)
# Callgrind cannot run AVX-512.
OPTIMISE := -O3 -flto=auto -march=native $(if $(filter x86_64,$(shell uname -m)),-mno-avx512f)
COMPILE = g++ -std=c++23 -DNDEBUG -MMD -MP -isystem $(SOURCE)/include -o $@ $< $(filter %.o,$^)

.DELETE_ON_ERROR:

# The loop and Proton are optimised together.
proton_peer: $(ROOT)/bench/proton_peer.cpp proton.lto.o
	$(COMPILE) $(OPTIMISE) -DSLUICE_PROTON_CORE_ONLY -lssl -lcrypto -pthread

engine_bench codec_bench: %: $(ROOT)/bench/%.cpp proton.o
	$(COMPILE) -O2 -DSLUICE_HAVE_PROTON -I$(ROOT)/include $(BUILD)/libsluice_engine.a \
	    $(BUILD)/libsluice_codec.a -lbenchmark -lssl -lcrypto -pthread

# Machine code for the programs that also contain Sluice, which keeps its usual options.
proton.o: proton.lto.o
	gcc -w $(OPTIMISE) -r -flinker-output=nolto-rel -o $@ $<

proton.lto.o: $(SOURCE).tar.gz $(ROOT)/bench/proton40.mk
	tar -xzf $<
	cd $(SOURCE)/src && gcc -std=gnu99 -w $(OPTIMISE) -DNDEBUG -DPROTON_DECLARE_STATIC \
	    -fvisibility=hidden -I. -I../include -r -o ../../$@ \
	    core/*.c core/object/*.c compiler/gcc/start.c ssl/openssl.c \
	    sasl/sasl.c sasl/default_sasl.c sasl/cyrus_stub.c

$(SOURCE).tar.gz:
	echo 'python-qpid-proton==$(VERSION) --hash=sha256:$(SHA256)' >requirements.txt
	python3 -m pip download --quiet --no-deps --no-binary python-qpid-proton -r requirements.txt

-include $(wildcard *.d)
