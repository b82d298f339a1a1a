"""The Conan 2 recipe; see docs/guides/install.md."""
import os
import re

from conan import ConanFile
from conan.errors import ConanException, ConanInvalidConfiguration
from conan.tools.build import check_min_cppstd
from conan.tools.cmake import CMake, CMakeDeps, CMakeToolchain, cmake_layout
from conan.tools.files import copy, load
from conan.tools.scm import Version

COMPILER_VERSION_MIN = {'gcc': 16, 'clang': 22}


class Sluice(ConanFile):
    name = 'sluice'
    description = 'AMQP 1.0 for C++23: client, embedded broker and protocol engine'
    license = 'Apache-2.0'
    package_type = 'library'
    settings = 'os', 'arch', 'compiler', 'build_type'
    options = {'shared': [False, True]}
    default_options = {'shared': False}
    exports_sources = 'CMakeLists.txt', 'LICENSE', 'cmake/*', 'include/*', 'src/*'

    def set_version(self) -> None:
        project = load(self, os.path.join(self.recipe_folder, 'CMakeLists.txt'))
        found = re.search(r'project\(sluice\s+VERSION (\S+)', project)
        if not found:
            raise ConanException('CMakeLists.txt has no project version')
        self.version = found[1]

    def requirements(self) -> None:
        # Asio's classes are part of the binary interface, so each Boost version needs its own package.
        self.requires('boost/[>=1.81 <2]', transitive_headers=True, libs=False, package_id_mode='minor_mode')
        self.requires('openssl/[>=3 <5]', transitive_headers=True, transitive_libs=True)

    def validate(self) -> None:
        compiler = self.settings.compiler  # type: ignore[attr-defined]
        version_min = COMPILER_VERSION_MIN.get(str(compiler))
        if version_min is None or Version(compiler.version) < version_min:
            raise ConanInvalidConfiguration(
                f'Sluice needs g++ 16 or clang 22, or later, but the profile has {compiler} {compiler.version}')
        # Conan's settings lack the version of the library, so CMake checks that.
        if compiler.libcxx not in ('libstdc++', 'libstdc++11'):
            raise ConanInvalidConfiguration(f'Sluice needs libstdc++ 16 or later, not {compiler.libcxx}')
        check_min_cppstd(self, 23)
        if self.settings.os == 'Windows' and self.options.shared:  # type: ignore[attr-defined]
            raise ConanInvalidConfiguration('Sluice is a static library on Windows')

    def layout(self) -> None:
        cmake_layout(self)

    def generate(self) -> None:
        toolchain = CMakeToolchain(self)
        toolchain.cache_variables['SLUICE_NETWORK'] = 'ON'
        toolchain.generate()
        CMakeDeps(self).generate()

    def build(self) -> None:
        cmake = CMake(self)
        cmake.configure()
        cmake.build()

    def package(self) -> None:
        CMake(self).install()
        copy(self, 'LICENSE', self.source_folder, os.path.join(self.package_folder, 'licenses'))

    def package_info(self) -> None:
        # Sluice's own CMake package has the components and checks the Boost version.
        self.cpp_info.set_property('cmake_find_mode', 'none')
        self.cpp_info.builddirs = ['lib/cmake/sluice']
